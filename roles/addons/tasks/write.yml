---
# Each file of templates/addons/ comes to its path on the node.
- name: Write the manifests of enabled add-ons
  labtool.node.deploy:
    role: addons
