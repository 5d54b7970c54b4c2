---
- name: Verify the cluster
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Run all checks
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - labtool
          - verify
          - "{{ lab_name }}"
      changed_when: false

    - name: Check that nothing differs from the deployment
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - labtool
          - diff
          - "{{ lab_name }}"
      changed_when: false
