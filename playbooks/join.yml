---
# Makes a member of etcd of a machine that comes to a lab, before anything else of the lab knows
# of it: create.yml up to etcd. `labtool node` runs it with --limit, after it has entered the
# member as a learner, and create.yml once that has its vote (docs/nodes.md).

- name: Start the etcd member
  hosts: etcd
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Prepare the node
      ansible.builtin.import_role:
        name: node
        rolespec_validate: false
      when: node.role == 'master'

    - name: Start the container runtime
      ansible.builtin.import_role:
        name: containerd
        rolespec_validate: false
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
