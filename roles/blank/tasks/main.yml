---
# Each file in templates/blank/ is written to the same path on the node.
- name: Write the kubelet unit and the kubeadm configuration
  labtool.node.deploy:
    role: blank
    user_files: [/etc/default/kubelet, /root/kubeadm-config.yaml]
  register: _blank_files
  notify: Set the mode of the etcd data directory

- name: Run pending handlers
  ansible.builtin.meta: flush_handlers

- name: Enable the kubelet, which kubeadm configures and starts
  ansible.builtin.systemd_service:
    name: kubelet.service
    enabled: true
  ignore_errors: "{{ ansible_check_mode }}"  # the unit file may not exist yet
