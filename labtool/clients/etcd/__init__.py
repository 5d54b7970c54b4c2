"""A client for a single etcd member.

client.py          sends requests to one endpoint
grpc_channel.py    the fallback if there is no JSON gateway; grpc_messages.py has the schema
credentials.py     TLS files and login state
responses.py       parses responses
metrics.py         parses the member's Prometheus metrics
alarms.py          reports a lab's alarms
etcd_errors.py     exception types
error_messages.py  the error messages that etcd returns
tls.py             reports how a port treats an unauthenticated client, using port_probe.py
standalone.py      runs etcd as a plain process on this host
"""
