"""Backs up and restores etcd's data.

snapshot.py        saves a snapshot
snapshot_check.py  test-restores a snapshot on loopback and compares it with its source
snapshot_keys.py   reads and writes the key file that accompanies a snapshot
archive.py         writes and reads an encrypted backup
database_copy.py   handles a copy of a member's database file
contents.py        measures what fills a snapshot, which bbolt.py reads
reader/            reads a backup through a private API server
scratch.py         provides private directories for copies of the data
restore.py         restores a snapshot on all members of a lab
restore_state.py   records the progress of a restore
restore_steps.py   runs the steps of a restore on the nodes
restore_proof.py   verifies the restored cluster
recover.py         recovers from quorum loss
recovery_rules.py  has the decisions that it shares with a runbook
damaged_members.py finds the members that a recovery need not wait for
"""
