---
- name: Start SSH hosts and install the collection
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    scratch: "{{ lookup('env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}"
  tasks:
    - name: Start stock Debian hosts
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - "{{ playbook_dir }}/../ssh/machines.py"
          - up
          - "{{ lab_name }}"
          - "{{ scratch }}/machines"
          - "{{ lookup('env', 'LAB_HOSTS') }}"
      changed_when: true

    - name: Build the collection
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - labtool
          - collection
          - --output={{ scratch }}
      register: built
      changed_when: true

    - name: Install the collection
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - ansible
          - galaxy
          - collection
          - install
          - --force
          - --offline
          - --collections-path={{ scratch }}/installed
          - "{{ built.stdout }}"
      changed_when: true
