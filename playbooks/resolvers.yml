---
# Tells nodes which name servers pods ask. `labtool create` and `start` run it where the host has
# others than it had; CoreDNS is restarted afterwards.

- name: Set the upstream DNS servers for pods
  hosts: cluster:!blank
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false

- name: Update the CoreDNS forwarders
  hosts: bootstrap:!blank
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

- name: Set the upstream DNS servers in a blank lab
  hosts: blank
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Write the kubelet's files
      ansible.builtin.import_role:
        name: blank
        rolespec_validate: false
