---
argument_specs:
  main:
    short_description: Writes the Flannel manifests.
    description:
    - Flannel uses the VXLAN backend and the lab's pod CIDR.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      cni_flannel_vni:
        type: int
        default: 1
        description: VXLAN network identifier.
      cni_flannel_node_mtu:
        type: int
        default: 1500
        description: MTU of the node network. Used with IPv6, whose header needs 20 more bytes
          than Flannel reserves.
