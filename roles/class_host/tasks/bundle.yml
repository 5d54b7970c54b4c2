---
# Every host runs the bundle's binaries, so no other host takes over if the first one fails.
- name: Create a missing bundle on the first host
  ansible.builtin.include_tasks: create_bundle.yml
  when: inventory_hostname == ansible_play_hosts_all[0] and _class_host_bundle is not exists

- name: Require the bundle
  ansible.builtin.assert:
    that: _class_host_bundle is file
    fail_msg: "{{ ansible_play_hosts_all[0] }} did not create the file {{ _class_host_bundle }}"
    quiet: true

- name: Compute the bundle's checksum  # noqa: run-once[task]
  ansible.builtin.stat:
    path: "{{ _class_host_bundle }}"
    follow: true
    get_mime: false
    get_attributes: false
  register: _class_host_file
  run_once: true
  delegate_to: localhost
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"

- name: Load a new bundle
  when: _host.bundle != _class_host_file.stat.checksum
  block:
    - name: Copy the bundle
      ansible.builtin.copy:
        src: "{{ _class_host_bundle }}"
        dest: "{{ _directory }}/class.bundle"
        mode: "0600"
      timeout: 14400  # all hosts share the controller's uplink
      when: _class_host_fetched is not defined

    - name: Load the bundle
      ansible.builtin.command:
        cmd: ./labtool bundle load class.bundle --yes
        chdir: "{{ _directory }}"
      changed_when: true
      when: _class_host_fetched is not defined

    - name: Record the bundle's checksum
      ansible.builtin.copy:
        content: "{{ _class_host_file.stat.checksum }}"
        dest: "{{ _directory }}/bundle.loaded"
        mode: "0600"
  always:
    - name: Delete the copy of the bundle
      ansible.builtin.file:
        path: "{{ _directory }}/class.bundle"
        state: absent
