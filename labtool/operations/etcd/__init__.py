"""Backs up, restores and maintains an etcd cluster.

backup/         snapshots, restores and recovery from quorum loss
replace.py      replaces a member on its existing node
maintenance.py  defragments members and clears alarms
start.py        starts several members at the same time
on_linux.py     runs Linux binaries in the controller container if the host is a Mac
executables.py  locates the etcd and etcdutl binaries
quantities.py   formats sizes and durations
"""
