---
# Students can become root on a host. These variables take precedence over any fact that it returns.
- name: Read the settings
  tags: [install, bundle]
  ansible.builtin.set_fact:
    _class_host_bundle: "{{ class_host_bundle and class_host_bundle | expanduser | realpath }}"
    _class_host_lab: "{{ class_host_lab }}"
    # sftp would read paths from the host in a batch file, which can also contain local commands.
    ansible_ssh_transfer_method: scp

- name: Prepare the host
  vars:
    _host: "{{ _class_host_inspection.stdout_lines | last | from_json }}"
    _directory: "{{ _host.home }}/.local/share/labtool"
    # labtool belongs to the login user, even if the inventory enables become.
    ansible_become: false
  timeout: 3600
  block:
    - name: Inspect the host
      tags: [install, bundle]
      ansible.builtin.command:
        argv: [sh, -euc, "{{ lookup('ansible.builtin.file', 'inspect.sh') }}"]
        expand_argument_vars: false
      register: _class_host_inspection
      changed_when: false
      check_mode: false
      timeout: 300

    - name: Install Docker and labtool
      tags: [install]
      ansible.builtin.import_tasks: install.yml

    - name: Distribute the bundle
      tags: [bundle]
      ansible.builtin.import_tasks: bundle.yml
      when: _class_host_bundle != ''
