---
# Configures and starts the container runtime of a control-plane or worker node.

- name: Start containerd
  ansible.builtin.import_role:
    name: containerd
    rolespec_validate: false
  when: node.name not in lab.cri_o_nodes | default([])

- name: Start CRI-O
  ansible.builtin.import_role:
    name: cri_o
    rolespec_validate: false
  when: node.name in lab.cri_o_nodes | default([])
