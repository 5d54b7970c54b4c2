---
argument_specs:
  main:
    short_description: Enforces NetworkPolicies on Flannel with kube-network-policies.
    description:
    - New pod connections are queued for a verdict from before the kubelet starts. They are blocked
      while the enforcer is down, unless the lab is configured to fail open.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      network_policies_queue:
        type: int
        default: 98
        description: Netfilter queue number for packets that await a verdict.
