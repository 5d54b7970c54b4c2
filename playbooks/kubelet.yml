---
# Updates only the kubelets. `labtool addon` runs it to set or clear their cloud provider.

- name: Update the kubelets
  hosts: cluster
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false
