---
# Each file of templates/containerd/ comes to its path on the node.
- name: Configure containerd and start it
  labtool.node.deploy:
    role: containerd
    modes:
      /etc/systemd/system/containerd.service.d/http-proxy.env: "0600"
      /usr/local/sbin/: "0755"
    units:
      - name: containerd.service
        # What is in certs.d is read at each pull.
        restart_on: [/etc/containerd/config.toml, /etc/systemd/system/containerd.service]
        wait_for: /run/containerd/containerd.sock
