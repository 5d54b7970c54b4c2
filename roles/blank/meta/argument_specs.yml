---
argument_specs:
  main:
    short_description: Prepares a node of a blank lab for kubeadm.
    description:
    - Enables the kubelet without starting it and writes a kubeadm configuration for the lab.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
