"""Adds, removes and replaces the nodes of a running lab.

add.py               adds nodes
remove.py            removes and replaces nodes
change.py            locking, playbook runs and other steps that all node changes share
journal.py           records an unfinished change so that it can be resumed
topology_change.py   computes and validates the topology with a node added or removed
voter_change.py      etcd quorum calculations
node_objects.py      reads and updates Node objects in the Kubernetes API
retire.py            inspects a node's etcd member and stops its components gracefully
volumes.py           recreates local volume directories on a replaced node

`Topology.nodes` in the state directory is the authoritative node list, and contains only nodes that
have fully joined. Adding a node updates it last, and removing a node updates it first. Nodes in
transition are recorded in the journal.
"""
