---
- name: Pack labtool  # noqa: run-once[task]
  ansible.builtin.set_fact:
    _class_host_archive: "{{ lookup('ansible.builtin.pipe', _command | map('quote') | join(' ')) }}"
  vars:
    _command: ["{{ ansible_playbook_python }}", -P, "{{ role_path }}/files/pack.py"]
  run_once: true

- name: Install Python's venv module
  ansible.builtin.apt:
    name: "{{ _host.python }}-venv"
    update_cache: true
    install_recommends: false
    lock_timeout: 600  # a new host often installs updates for minutes
  vars:
    ansible_become: "{{ _host.user != 'root' }}"
  when: not _host.has_venv

- name: Create labtool's directory
  ansible.builtin.file:
    path: "{{ _directory }}"
    state: directory
    mode: "0700"

- name: Copy labtool
  ansible.builtin.copy:
    src: "{{ _class_host_archive }}"
    dest: "{{ _directory }}/source.tar.gz"
    mode: "0600"

- name: Install labtool and its dependencies
  ansible.builtin.command:
    argv: [sh, -euc, "{{ lookup('ansible.builtin.file', 'install.sh') }}", sh, "{{ _host.python }}"]
    chdir: "{{ _directory }}"
    expand_argument_vars: false
  register: _class_host_installation
  changed_when: "'Installed' in _class_host_installation.stdout"

# A host without systemd is usually a container, which shares its kernel. It must provide Docker.
- name: Configure the system
  when: _host.has_systemd
  vars:
    ansible_become: "{{ _host.user != 'root' }}"
  block:
    - name: Install Docker and configure the kernel
      ansible.builtin.command:
        argv: [sh, "{{ _directory }}/src/labtool/preflight/setup-host.sh"]
      changed_when: true
      when: not _host.is_set_up

    - name: Write labtool-class.service
      ansible.builtin.template:
        src: labtool-class.service.j2
        dest: /etc/systemd/system/labtool-class.service
        mode: "0644"
      register: _class_host_unit

    - name: Enable labtool-class.service
      ansible.builtin.systemd_service:
        name: labtool-class.service
        enabled: true
        daemon_reload: "{{ _class_host_unit is changed }}"

- name: Log in again to join the docker group
  ansible.builtin.meta: reset_connection
