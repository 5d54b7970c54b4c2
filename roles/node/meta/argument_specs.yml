---
argument_specs:
  main:
    short_description: Prepares a host to run as a Kubernetes node.
    description:
    - Sets and persists the kernel parameters for pod and Service routing.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
