---
- name: Create the bundle
  tags: [bundle]
  environment:
    LABTOOL_SOURCE: "{{ lookup('ansible.builtin.env', 'LABTOOL_SOURCE') }}"
  module_defaults:
    ansible.builtin.command:
      chdir: "{{ _directory }}"
  timeout: 14400  # binaries may be built from source
  block:
    - name: Write the temporary lab's configuration
      ansible.builtin.copy:
        content: "{{ _class_host_lab | combine({'name': 'labtool-bundle'}) | to_json }}"
        dest: "{{ _directory }}/bundle.yaml"
        mode: "0600"

    - name: Find the missing build packages
      ansible.builtin.command:
        cmd: venv/bin/python -P -
        stdin: "{{ lookup('ansible.builtin.file', 'build_packages.py') }}"
      register: _class_host_packages
      changed_when: false

    - name: Install the build packages
      ansible.builtin.apt:
        name: "{{ _class_host_packages.stdout_lines }}"
        update_cache: true
        install_recommends: false
        lock_timeout: 600
      vars:
        ansible_become: "{{ _host.user != 'root' }}"
      when: _class_host_packages.stdout != ''

    # Unlike `artifacts build`, this follows every field, such as `downloads` and `images`.
    - name: Download or build binaries and images with a temporary lab
      ansible.builtin.command: ./labtool create --file bundle.yaml --allow-external --no-kubeconfig
      changed_when: true

    - name: Pack the bundle
      ansible.builtin.command: >-
        ./labtool bundle create class.bundle --replace
        {{ ('--kubernetes=' ~ _class_host_lab.kubernetes) | quote if 'kubernetes' in _class_host_lab else '' }}
      changed_when: true
  always:
    - name: Delete the temporary lab
      ansible.builtin.command: ./labtool delete labtool-bundle --yes
      changed_when: true

- name: Store the bundle on the controller
  tags: [bundle]
  block:
    - name: Create a private file for the bundle
      ansible.builtin.file:
        path: "{{ _class_host_bundle }}.partial"
        state: touch
        mode: "0600"
      delegate_to: localhost
      vars: &controller
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"

    - name: Fetch the bundle
      ansible.builtin.fetch:
        src: "{{ _directory }}/class.bundle"
        dest: "{{ _class_host_bundle }}.partial"
        flat: true
      register: _class_host_fetched

    - name: Rename the complete bundle
      ansible.builtin.command:
        argv: [mv, "{{ _class_host_bundle }}.partial", "{{ _class_host_bundle }}"]
        expand_argument_vars: false
      changed_when: true
      delegate_to: localhost
      vars: *controller
