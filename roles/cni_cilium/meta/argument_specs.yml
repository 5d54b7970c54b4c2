---
argument_specs:
  main:
    short_description: Writes the Cilium manifests.
    description:
    - Cilium allocates pod addresses from each node's podCIDR and enforces NetworkPolicies. kube-proxy
      handles Services.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      cni_cilium_tables:
        type: str
        default: '0.0025'
        description: Fraction of node memory for Cilium's BPF maps.
