---
- name: Verify the etcd cluster
  hosts: etcd
  become: true
  gather_facts: false
  vars:
    pki: /etc/kubernetes/pki/etcd
    anonymous: etcdctl --endpoints=https://{{ node_address }}:2379 --cacert={{ pki }}/ca.crt
    etcdctl: "{{ anonymous }} --cert={{ pki }}/healthcheck-client.crt --key={{ pki }}/healthcheck-client.key"
  tasks:
    - name: Write a key through each member
      ansible.builtin.command: "{{ etcdctl }} put {{ inventory_hostname }} written"
      changed_when: true

    - name: Check that a client without a certificate is rejected
      ansible.builtin.command: "{{ anonymous }} get {{ inventory_hostname }}"
      register: rejected
      changed_when: false
      failed_when: rejected.rc == 0

    - name: Stop one member
      ansible.builtin.systemd_service:
        name: etcd.service
        state: stopped
      when: inventory_hostname == groups['etcd'][0]

    - name: Read every key from the remaining members
      ansible.builtin.command: "{{ etcdctl }} get --prefix --keys-only {{ lab_name }}"
      register: stored
      until: stored.stdout.split() == groups['etcd'] | sort
      changed_when: false
      when: inventory_hostname != groups['etcd'][0]
