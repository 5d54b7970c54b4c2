---
# Brings the cluster to the add-ons that the inventory names (lab.spec.addons). `labtool addon` runs
# it, after their images are on the nodes; the objects of one that goes are deleted before.

- name: Install add-ons
  hosts: bootstrap
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Write the add-on manifests
      ansible.builtin.import_role:
        name: addons
        tasks_from: write
        rolespec_validate: false

    - name: Apply the manifests
      ansible.builtin.import_role:
        name: addons
        rolespec_validate: false
      tags: [apply]
