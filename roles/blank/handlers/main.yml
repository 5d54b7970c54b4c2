---
- name: Set the mode of the etcd data directory
  ansible.builtin.command: systemd-tmpfiles --create /etc/tmpfiles.d/etcd.conf
  changed_when: true
  when: "'/etc/tmpfiles.d/etcd.conf' in _blank_files.changed_paths"
