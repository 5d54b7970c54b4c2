---
argument_specs:
  main:
    short_description: Writes the CoreDNS manifests.
    description:
    - CoreDNS forwards to the host's DNS servers, except loopback addresses. If there are none,
      it only resolves cluster names.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      coredns_replicas:
        type: int
        default: 2
        description: Number of CoreDNS replicas.
