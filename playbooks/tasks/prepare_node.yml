---
# Prepares a control-plane or worker node before any Kubernetes component starts on it.

- name: Prepare the node
  ansible.builtin.import_role:
    name: node
    rolespec_validate: false

- name: Start the container runtime
  ansible.builtin.import_tasks: start_runtime.yml

- name: Enforce NetworkPolicies before pods connect
  ansible.builtin.import_role:
    name: network_policies
    rolespec_validate: false
  when: lab.policy_enforcer == 'kube-network-policies'
