---
- name: Import the images
  ansible.builtin.command:
    cmd: >-
      {{ 'crio-images import' if node.name in lab.cri_o_nodes | default([])
         else 'ctr --namespace=k8s.io images import --local' }} /var/lib/labtool/images.tar
    removes: /var/lib/labtool/images.tar

- name: Delete the imported archive
  ansible.builtin.file:
    path: /var/lib/labtool/images.tar
    state: absent
