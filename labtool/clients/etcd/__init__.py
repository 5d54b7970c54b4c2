"""Clients for an etcd member, and for a whole cluster.

client.py          sends requests to one endpoint
grpc_channel.py    the fallback if there is no JSON gateway; grpc_messages.py has the schema
credentials.py     TLS files and login state
responses.py       parses responses
metrics.py         parses the member's Prometheus metrics
alarms.py          reports a lab's alarms
etcd_errors.py     exception types
error_messages.py  the error messages that etcd returns
tls.py             reports how a port treats an unauthenticated client
standalone.py      reads a snapshot's data through a local member
target.py          identifies the cluster that a command works on
cluster_status.py  queries all of its members; quorum.py decides whether it has a quorum
data_hashes.py     compares the members' data
advice.py          decides whether to advise replacing data
etcd_members.py    adds, promotes and removes the members of a lab
"""
