---
argument_specs:
  main:
    short_description: Writes the API objects that `kubeadm init` creates.
    description:
    - These are the RBAC rules for joining nodes, the kubeadm-config, kubelet-config and cluster-info
      ConfigMaps, the bootstrap token and the control-plane node labels.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
