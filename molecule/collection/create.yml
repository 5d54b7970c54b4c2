---
- name: Start SSH hosts and install the collection
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    scratch: "{{ lookup('env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}"
  tasks:
    - name: Start Debian hosts
      ansible.builtin.command: >-
        {{ ansible_playbook_python | quote }} {{ playbook_dir | quote }}/../ssh/machines.py
        up {{ lab_name }} {{ scratch | quote }}/machines --prepared {{ lookup('env', 'LAB_HOSTS') }}
      changed_when: true

    - name: Build and install the collection
      ansible.builtin.shell:
        cmd: |
          set -e
          ansible-galaxy collection build --force {{ playbook_dir | dirname | dirname | quote }}
          ansible-galaxy collection install --force --offline --collections-path=installed labtool-node-*.tar.gz
          rm labtool-node-*.tar.gz
        chdir: "{{ scratch }}"
      changed_when: true
