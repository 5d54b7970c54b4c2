"""Generates a lab's Ansible inventory and runs playbooks as child processes."""
