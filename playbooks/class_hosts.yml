---
# Prepares hosts to run the labs of a class (docs/reference/collection.md).
# `labtool class create --hosts` runs it.
#
#   ansible-playbook -i hosts.ini labtool.node.class_hosts -e class_host_bundle=$PWD/class.bundle

- name: Prepare the hosts of a class
  hosts: all
  gather_facts: false
  roles: [class_host]
