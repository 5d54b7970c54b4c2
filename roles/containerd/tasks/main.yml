---
# Each file in templates/containerd/ is written to the same path on the node.
- name: Configure and start containerd
  labtool.node.deploy:
    role: containerd
    modes:
      /etc/containerd/conf.d/credentials.toml: "0600"
      /etc/systemd/system/containerd.service.d/http-proxy.env: "0600"
      /usr/local/sbin/: "0755"
    units:
      - name: containerd.service
        # Files in certs.d are read on each pull.
        restart_on:
          - /etc/containerd/config.toml
          - /etc/containerd/conf.d/
          - /etc/systemd/system/containerd.service
