---
- name: Restart keepalived
  ansible.builtin.systemd_service:
    name: keepalived.service
    state: restarted
  when: "'keepalived.service' in _load_balancer_files.stale_units | default([])"
