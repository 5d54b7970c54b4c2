"""One member of etcd, asked over its ports.

client.py        a client of one endpoint
grpc_channel.py  its fallback if there is no JSON gateway; grpc_messages.py has the schema
credentials.py   as whom it comes, and whom it trusts
answers.py       what a member says; metrics.py has its figures, alarms.py a lab's alarms
etcd_errors.py   how a request fails; refusals.py has etcd's own words
tls.py           what a port shows to an unauthenticated client, found by port_probe.py
standalone.py    etcd as a bare process on this machine
"""
