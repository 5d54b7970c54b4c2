---
# Runs join.yml on a new node, and starts its control plane while its etcd member catches up.

- name: Start the etcd member
  ansible.builtin.import_playbook: join.yml

- name: Start the control plane
  hosts: masters
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the control plane
      ansible.builtin.import_role:
        name: control_plane
        rolespec_validate: false
