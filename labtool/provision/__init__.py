"""Provides the nodes of a lab, and configures them.

Code that provides a node belongs here. What the node contains is in roles/ and templates/.

host/          this computer: its kernel, resources and Docker daemon
in_container/  runs labtool itself in a container, if the Docker daemon is in a VM
artifacts/     downloads or builds binaries and images, and caches them
providers/     containers, VMs and SSH hosts
ansible/       writes the inventory and runs the playbooks
"""
