---
argument_specs:
  main:
    short_description: Writes the Calico manifests.
    description:
    - The pod CIDRs become IP pools. Calico uses the node addresses that the kubelets registered,
      and enforces NetworkPolicies.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      cni_calico_vni:
        type: int
        default: 4096
        description: VXLAN network identifier.
