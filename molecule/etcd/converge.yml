---
- name: Run the playbook of the installed collection
  ansible.builtin.import_playbook: labtool.node.etcd
