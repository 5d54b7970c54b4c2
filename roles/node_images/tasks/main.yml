---
- name: Import the images into containerd
  ansible.builtin.command:
    cmd: ctr --namespace=k8s.io images import --local /var/lib/labtool/images.tar
    removes: /var/lib/labtool/images.tar

- name: Delete the imported archive
  ansible.builtin.file:
    path: /var/lib/labtool/images.tar
    state: absent
