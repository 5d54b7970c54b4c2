"""Backs up a user's cluster over SSH, for `labtool etcd backup`. It only reads the cluster.

run.py             takes one backup, and judges it
stored_cluster.py  the Kubernetes cluster that etcd stores
node_files.py      the files that a rebuild needs beside the snapshot
directory.py       stores a backup, and removes the oldest
certificates.py    when the control plane's certificates expire
metrics.py         the result, for node_exporter's textfile collector
"""
