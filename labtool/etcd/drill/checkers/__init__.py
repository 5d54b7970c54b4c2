"""Checks the recorded reads, writes, watches and leases against etcd's guarantees."""
