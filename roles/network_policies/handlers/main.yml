---
- name: Reapply the queue rules
  ansible.builtin.systemd_service:
    name: network-policies.service
    state: restarted
  when: "'network-policies.service' in _network_policies_files.stale_units"
