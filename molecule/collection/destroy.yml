---
- name: Remove the SSH hosts
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    scratch: "{{ lookup('env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}"
  tasks:
    - name: Remove the containers and networks
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - "{{ playbook_dir }}/../ssh/machines.py"
          - down
          - "{{ lab_name }}"
      changed_when: true

    - name: Remove the state and the host keys
      ansible.builtin.file:
        path: "{{ scratch }}/{{ item }}"
        state: absent
      loop: [labtool, machines]
