---
# Each file of templates/etcd/ comes to its path on the node.
- name: Write the etcd member's files
  labtool.node.deploy:
    role: etcd
    modes:
      /etc/kubernetes/manifests/: "0600"
      /usr/local/sbin/: "0755"
    first: "{{ [etcd_begin] if etcd_begins else [] }}"
    commands:
      - argv: "{{ etcd_same_data }}"
        when_changed: /etc/kubernetes/manifests/
        before: true
      - argv: "{{ etcd_yield }}"
        when_changed: /etc/
        before: true
      # etcd only warns where others may enter its folder (CIS benchmark 1.1.11).
      - argv: [install, -d, -m, "0700", "{{ etcd_data_dir }}"]
        when_changed: /etc/
    # On a master the kubelet starts the member.
    units: "{{ [etcd_begin_unit] + ([etcd_unit] if node.role == 'etcd' else []) }}"
  register: _etcd_written
  vars:
    etcd_unit:
      name: etcd.service
      restart_on: [/etc/systemd/system/etcd.service]
    etcd_begin_unit:
      name: etcd-begin.service
    # The scripts are in files/.
    etcd_begin:
      - sh
      - -euc
      - "{{ lookup('ansible.builtin.file', 'begin-empty.sh') }}"
      - begin
      - "{{ etcd_data_dir }}"
      - "{{ node.name }}"
      - "{{ lab.etcd_initial_cluster }}"
      - "{{ lab.etcd_generation }}"
    etcd_same_data:
      - sh
      - -euc
      - "{{ lookup('ansible.builtin.file', 'require-same-data.sh') }}"
      - data
      - "{{ etcd_data_dir }}"
    etcd_yield:
      - sh
      - -uc
      - "{{ lookup('ansible.builtin.file', 'hand-over.sh') }}"
      - yield
      - "{{ node.name }}"
      - "https://{{ lab.loopback | labtool.node.in_url }}:2379"

- name: Wait for updated static pods to be ready
  labtool.node.wait_static_pods:
    patience: "{{ lab.patience }}"
    pods:
      - name: etcd
        health: "http://{{ lab.loopback | labtool.node.in_url }}:2381/readyz?exclude=data_corruption"
  when: groups['changing'] is defined and node.role != 'etcd'
  tags: existing

- name: Wait for the local API server to be ready
  labtool.node.wait_static_pods:
    patience: "{{ lab.patience }}"
    pods:
      - name: kube-apiserver
        health: "https://{{ lab.loopback | labtool.node.in_url }}:6443/readyz"
  when:
    - groups['changing'] is defined
    - "'/etc/kubernetes/manifests/etcd.yaml' in _etcd_written.changed_paths"
  tags: existing
