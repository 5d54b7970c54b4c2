---
- name: Restart etcd
  ansible.builtin.systemd_service:
    name: etcd.service
    state: restarted
  when: "'etcd.service' in _etcd_files.stale_units | default([])"
