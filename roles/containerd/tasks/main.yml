---
# Each file of templates/containerd/ comes to its path on the node.
- name: Write the containerd configuration
  labtool.node.deploy:
    role: containerd
    modes:
      /etc/systemd/system/containerd.service.d/http-proxy.env: "0600"
      /usr/local/sbin/: "0755"
    watch:
      # Files in certs.d are read on each pull.
      containerd.service: [/etc/containerd/config.toml, /etc/systemd/system/containerd.service]
  register: _containerd_files
  notify: Restart containerd

- name: Apply pending restarts
  ansible.builtin.meta: flush_handlers

- name: Enable and start containerd
  ansible.builtin.systemd_service:
    name: containerd.service
    enabled: true
    state: started
  ignore_errors: "{{ ansible_check_mode }}"  # the unit file may not exist yet
