---
# Each file in templates/node/ is written to the same path on the node.
- name: Configure kernel parameters and runtime directories
  labtool.node.deploy:
    role: node
    modes:
      /usr/local/sbin/: "0755"
    # As handlers, these would cost two module runs on every new node and be lost after an interruption.
    commands:
      - argv: [sh, -euc, "{{ lookup('ansible.builtin.file', 'load-sysctls.sh') }}", load]
        when_changed: /etc/sysctl.d/
        takes_files: true
      # A container cannot load modules, so preflight checks that its host has this one.
      - argv: [sh, -c, "test -e /proc/net/ip_vs || modprobe ip_vs"]
        when_changed: /etc/modules-load.d/ipvs.conf
      - argv: [systemd-tmpfiles, --create, /etc/tmpfiles.d/flannel.conf]
        when_changed: /etc/tmpfiles.d/
      - argv: [systemctl, daemon-reload]
        when_changed: /usr/lib/systemd/system.conf.d/
    units:
      - name: localhost-node-ports.service
        restart_on:
          - /etc/systemd/system/localhost-node-ports.service
          - /etc/nftables.d/localhost-node-ports.nft
        skip: "{{ not lab.localhost_node_ports | default(false) }}"
