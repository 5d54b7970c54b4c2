---
argument_specs:
  main:
    short_description: Writes the kube-proxy manifests.
    description:
    - The lab's `proxy_mode` selects nftables or iptables.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      kube_proxy_oom_score_adj:
        type: int
        default: 0
        description: OOM score adjustment. The upstream default of -999 requires CAP_SYS_RESOURCE.
