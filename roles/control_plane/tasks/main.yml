---
# Each file in templates/control_plane/ is written to the same path on the node.
- name: Write the control-plane static pod manifests
  labtool.node.deploy:
    role: control_plane
    modes:
      /etc/kubernetes/manifests/: "0600"
      /etc/kubernetes/pki/: "0600"
  register: _control_plane_files
  notify: Restart the API server

- name: Apply pending restarts
  ansible.builtin.meta: flush_handlers

- name: Wait for updated static pods to be ready
  labtool.node.wait_static_pods:
    patience: "{{ lab.patience }}"
    pods:
      - name: kube-apiserver
        health: "https://{{ lab.loopback | labtool.node.in_url }}:6443/readyz"
      - name: kube-controller-manager
        health: >-
          https://{{ lab.spec.extra_args.controller_manager.get('bind-address', lab.loopback) | labtool.node.in_url
          }}:{{ lab.spec.extra_args.controller_manager.get('secure-port', 10257) }}/healthz
        skip_backoff: true
      - name: kube-scheduler
        health: >-
          https://{{ lab.spec.extra_args.scheduler.get('bind-address', lab.loopback) | labtool.node.in_url
          }}:{{ lab.spec.extra_args.scheduler.get('secure-port', 10259) }}/healthz
        skip_backoff: true
  when: groups['changing'] is defined
  tags: existing
