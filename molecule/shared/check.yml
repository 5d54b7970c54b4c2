---
# Molecule's own `check` step can neither change a variable nor examine the output.
- name: Preview a changed variable with --check --diff
  hosts: bootstrap
  gather_facts: false
  tasks:
    - name: Record the node's files and processes
      ansible.builtin.shell: &node_state
        cmd: |
          set -eo pipefail
          find /etc /usr/local /var/lib/labtool /var/lib/kubelet/config.yaml -xdev ! -type d -printf '%p %C@\n' | sort
          systemctl show --property=InvocationID kubelet containerd
          pidof kube-apiserver
        executable: /bin/bash
      register: check_before
      changed_when: false

    - name: Run the playbook as the manual describes
      ansible.builtin.command:
        argv:
          - "{{ ansible_playbook_python }}"
          - -m
          - ansible
          - playbook
          - playbooks/create.yml
          - --check
          - --diff
          - --extra-vars=control_plane_apiserver_gogc=77
        chdir: "{{ lookup('env', 'MOLECULE_PROJECT_DIRECTORY') }}"
      environment:
        ANSIBLE_CONFIG: "{{ lab.state_dir }}/ansible.cfg"
        ANSIBLE_FORCE_COLOR: "0"
      delegate_to: localhost
      vars:
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      register: check_run
      changed_when: false

    - name: Check that the diff has the new value and nothing else
      ansible.builtin.assert:
        that:
          - check_run.stdout is search('after.*/etc/kubernetes/manifests/kube-apiserver.yaml')
          - check_run.stdout is search(inventory_hostname ~ ' .* changed=[1-9]')
          - check_added | length > 0
          - check_added | reject('search', '77|GOGC') | length == 0
        fail_msg: "{{ check_run.stdout }}"
      vars:
        check_added: "{{ check_run.stdout_lines | select('match', '[+][^+]') }}"

    - name: Record the node's files and processes again
      ansible.builtin.shell: *node_state
      register: check_after
      changed_when: false

    - name: Check that nothing changed
      ansible.builtin.assert:
        that: check_after.stdout == check_before.stdout
        fail_msg: "{{ check_after.stdout_lines | symmetric_difference(check_before.stdout_lines) }}"
