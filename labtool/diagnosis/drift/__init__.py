"""Detects, merges and repairs manual changes to a lab (docs/manual-changes.md).

merge.py       three-way merges of text, YAML and kubeconfigs
objects.py     compares, merges and reverts managed API objects
node_probe.py  runs on a node and compares it with the deployment records
reports.py     runs the probe on all nodes
scan.py        collects every difference, for `labtool diff` and `labtool create`
keys.py        saves key material from the nodes in the lab's PKI store
signers.py     adopts manually replaced CAs and service account keys
repair.py      restores what the roles do not manage: binaries, images, Nodes
members.py     rejoins etcd members that lost their data
"""
