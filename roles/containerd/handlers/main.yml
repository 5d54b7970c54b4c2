---
- name: Restart containerd
  ansible.builtin.systemd_service:
    name: containerd.service
    state: restarted
  when: "'containerd.service' in _containerd_files.stale_units"
