"""Provides the clients with which labtool queries a running lab.

Requests, retries and waits belong here. What to do with the responses is decided above.

kube/   the Kubernetes API
etcd/   etcd's API and membership
nodes/  calls the scripts of labtool.node_scripts on a node
"""
