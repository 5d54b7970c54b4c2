---
- name: Wait for the cluster that the roles started
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    # `create` would also repair the lab and hide a faulty role, so any change is a failure.
    - name: Wait until the lab is ready and check that nothing is left to change
      ansible.builtin.command:
        argv: >-
          {{ [ansible_playbook_python, '-m', 'labtool', 'create'] + lookup('env', 'LAB_OPTIONS').split()
             + ['--name=' ~ lookup('env', 'LAB_NAME'), '--no-kubeconfig'] }}
        chdir: "{{ lookup('env', 'MOLECULE_PROJECT_DIRECTORY') }}"
      register: ready_run
      changed_when: false
      failed_when: ready_run.rc != 0 or 'already running, 0 changed' not in ready_run.stderr
