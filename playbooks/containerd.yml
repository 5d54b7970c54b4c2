---
# Updates only the container runtime. `labtool addon` runs it to add or remove the local registry,
# and `labtool create` before it loads kube-vip's image.

- name: Update the container runtime
  hosts: cluster
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the container runtime
      ansible.builtin.import_tasks: tasks/start_runtime.yml
