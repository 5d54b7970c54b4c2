---
# Starts the etcd member of a node that is joining a lab, with the steps of create.yml up to etcd.
# `labtool node` adds the member as a learner and runs this playbook with --limit. It runs create.yml
# only after the member has been promoted to a voter (docs/labs/nodes.md).

- name: Start the etcd member
  hosts: etcd
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Prepare the node
      ansible.builtin.import_tasks: tasks/prepare_node.yml
      when: node.role == 'master'

    - name: Install keys and certificates
      ansible.builtin.import_role:
        name: pki
        rolespec_validate: false

    - name: Start the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false
      when: node.role == 'master'

    - name: Configure the etcd member
      ansible.builtin.import_role:
        name: etcd
        rolespec_validate: false
