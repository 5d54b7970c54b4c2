---
# Each file in templates/cri_o/ is written to the same path on the node.
- name: Configure and start CRI-O
  labtool.node.deploy:
    role: cri_o
    modes:
      /etc/crio/config.json: "0600"
      /etc/systemd/system/crio.service.d/http-proxy.env: "0600"
      /usr/local/sbin/: "0755"
    units:
      - name: crio.service
        # CRI-O reloads registries.conf.d by itself, and reads certs.d on each pull.
        restart_on: [/etc/crio/, /etc/containers/registries.conf, /etc/systemd/system/crio.service]
