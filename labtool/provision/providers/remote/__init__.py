"""Supports labs on existing hosts, listed in an Ansible inventory and reached over SSH.

ansible_inventory.py  reads an inventory using Ansible
inventory_reader.py   is the subprocess in which Ansible does that
host_ranges.py        counts the hosts in a range
cluster_variables.py  reports the cluster settings of other installers
groups.py             recognizes the roles of the inventory's groups
layout.py             gives each host one role in a lab
hosts.py              reads and validates a lab's hosts, without contacting them
ssh_config.py         generates the ssh_config for those hosts
connection.py         runs commands and uploads files
sftp.py               opens an SFTP session over an ssh process
tunnel.py             forwards HTTPS requests through SSH
without_greeting.py   strips login banners from a command's output
facts.py              gathers facts about the hosts
host_checks.py        checks that a lab can be created on them
conflicts.py          detects existing software that a lab would overwrite
claims.py             detects hosts that belong to another user's lab of the same name
ssh_topology.py       plans a lab's topology from the hosts
"""
