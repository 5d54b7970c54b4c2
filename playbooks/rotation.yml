---
# One machine's part in a stage of a CA's rotation: certs.yml, and the controller manager told
# which pair to sign with; nothing else of the control plane differs.

- name: Install keys and certificates
  ansible.builtin.import_playbook: certs.yml

- name: Set the CA that the controller manager signs with
  hosts: masters
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the control plane
      ansible.builtin.import_role:
        name: control_plane
        rolespec_validate: false
