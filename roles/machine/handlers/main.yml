---
- name: Restart the containment unit
  ansible.builtin.systemd_service:
    name: labtool-containment.service
    state: restarted
  when: "'labtool-containment.service' in _machine_files.stale_units | default([])"
