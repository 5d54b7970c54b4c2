---
argument_specs:
  main:
    short_description: Runs HAProxy in front of the API servers, with keepalived if there are
      two load balancers.
    description:
    - HAProxy passes TLS through and removes an API server within 6 s if its `/readyz` fails.
      Two load balancers share a virtual IP through VRRP.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      load_balancer_idle_timeout:
        type: str
        default: 4h
        description: Idle connection timeout, in HAProxy's time format.
      load_balancer_interface:
        type: str
        default: eth0
        description: Network interface for the virtual IP.
      load_balancer_virtual_router_id:
        type: int
        default: 51
        description: VRRP router ID (1 to 255). Must be unique on the network.
