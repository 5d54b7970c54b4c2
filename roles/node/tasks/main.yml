---
# Each file of templates/node/ comes to its path on the node.
- name: Configure kernel parameters and runtime directories
  labtool.node.deploy:
    role: node
    modes:
      /usr/local/sbin/: "0755"
    commands:
      # Ours alone: a machine's owner may have other values now than files say, or a file that the
      # kernel refuses.
      - argv: "{{ node_load_parameters }}"
        when_changed: /etc/sysctl.d/
        takes_files: true
      - argv: [systemd-tmpfiles, --create, /etc/tmpfiles.d/flannel.conf]
        when_changed: /etc/tmpfiles.d/
  vars:
    # A hyphen stands before what this kernel may lack (sysctl.d(5)). To sysctl a missing key is an error
    # there, too, and with --ignore it is none anywhere: not where somebody misspelt it.
    node_load_parameters:
      - sh
      - -euc
      - |
        grep -hv '^ *-' "$@" | sysctl --quiet --load -
        grep -h '^ *-' "$@" | sysctl --quiet --ignore --load -
      - load
