---
# Deploys each file in templates/blank/ to the same path on the node.
- name: Enable the kubelet, which kubeadm configures and starts
  labtool.node.deploy:
    role: blank
    people: [/etc/default/kubelet, /root/kubeadm-config.yaml]
    commands:
      - argv: [systemctl, enable, --quiet, kubelet.service]
        when_changed: /etc/systemd/system/kubelet.service
      - argv: [systemd-tmpfiles, --create, /etc/tmpfiles.d/etcd.conf]
        when_changed: /etc/tmpfiles.d/etcd.conf
