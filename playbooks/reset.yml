---
# Takes a lab off machines that labtool did not make, and leaves all else on them as it is.
# `labtool delete` runs this; a second run finds nothing to do.
#
# Without labtool:
#   ANSIBLE_CONFIG=<state folder of the lab>/ansible.cfg ansible-playbook playbooks/reset.yml

- name: Remove the lab from its hosts
  hosts: remote
  gather_facts: false
  tasks:
    - name: Stop services and remove the lab's files
      labtool.node.reset:
        lab: "{{ lab.name }}"
        role: "{{ node.role }}"
        pods: "{{ lab.pod_cidr }}"
