---
# Tells nodes which name servers pods ask. `labtool create` and `start` run it where the host has
# others than it had; CoreDNS is restarted afterwards.

- name: Set the upstream DNS servers for pods
  hosts: cluster
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false

- name: Update the CoreDNS forwarders
  hosts: bootstrap
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Write the CoreDNS manifests
      ansible.builtin.import_role:
        name: coredns
        rolespec_validate: false

    - name: Apply the manifests
      ansible.builtin.import_role:
        name: addons
        rolespec_validate: false
