---
# Each file in templates/network_policies/ is written to the same path on the node.
- name: Queue new pod connections for NetworkPolicy enforcement
  labtool.node.deploy:
    role: network_policies
    modes:
      /usr/local/sbin/: "0755"
    # Starting the unit here saves a module run on every new node.
    units:
      - name: network-policies.service
    watch:
      network-policies.service: [/etc/systemd/system/network-policies.service, /usr/local/sbin/network-policies]
  register: _network_policies_files
  notify: Reapply the queue rules

- name: Apply pending restarts
  ansible.builtin.meta: flush_handlers
