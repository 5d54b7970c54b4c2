---
# Each file in templates/load_balancer/ is written to the same path on the node.
- name: Write the configuration, and start or reload HAProxy
  labtool.node.deploy:
    role: load_balancer
    # A reload keeps open connections. It is not a handler, because the next run can detect an
    # interrupted restart but not an interrupted reload.
    units:
      - name: haproxy.service
        restart_on: [/etc/haproxy/, /etc/systemd/system/haproxy.service]
        reloads: true
    watch: >-
      {{ {'keepalived.service': ['/etc/keepalived/', '/etc/systemd/system/keepalived.service']}
         if lab.virtual_address else {} }}
  register: _load_balancer_files
  notify: Restart keepalived

- name: Apply pending restarts
  ansible.builtin.meta: flush_handlers

- name: Enable and start keepalived
  ansible.builtin.systemd_service:
    name: keepalived.service
    enabled: true
    state: started
  when: lab.virtual_address is truthy
