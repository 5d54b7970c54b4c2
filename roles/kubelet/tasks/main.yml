---
# Each file in templates/kubelet/ is written to the same path on the node.
- name: Write the kubelet unit and configuration
  labtool.node.deploy:
    role: kubelet
    modes:
      /etc/kubernetes/manifests/: "0600"
      /var/lib/kubelet/: "0600"
    user_files: [/etc/default/kubelet]
    watch:
      kubelet.service:
        - /etc/systemd/system/kubelet.service
        - /var/lib/kubelet/config.yaml
        - /var/lib/kubelet/config.json
        - /var/lib/kubelet/instance-config.yaml
        - /var/lib/kubelet/kubeadm-flags.env
        - /etc/default/kubelet
        - /etc/kubernetes/resolv.conf
  register: _kubelet_files
  notify: Restart the kubelet

- name: Apply pending restarts
  ansible.builtin.meta: flush_handlers

- name: Enable and start the kubelet
  ansible.builtin.systemd_service:
    name: kubelet.service
    enabled: true
    state: started
  ignore_errors: "{{ ansible_check_mode }}"  # the unit file may not exist yet
