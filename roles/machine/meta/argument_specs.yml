---
argument_specs:
  main:
    short_description: Installs the operating system prerequisites on an SSH host.
    description:
    - Installs packages, loads kernel modules and adds the node names to a marked block in /etc/hosts.
    - Keeps pod and Service traffic off the default route.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      machine_node_packages:
        type: list
        elements: str
        default:
        - conntrack
        - ethtool
        - iproute2
        - ipset
        - iptables
        - kmod
        - libseccomp2
        - mount
        - nftables
        - openssl
        - procps
        - socat
        - util-linux
        description: Packages for control-plane and worker nodes.
      machine_etcd_packages:
        type: list
        elements: str
        default:
        - iproute2
        - openssl
        - procps
        description: Packages for external etcd nodes.
      machine_balancer_packages:
        type: list
        elements: str
        default:
        - haproxy
        - iproute2
        - openssl
        - procps
        description: Packages for load balancers.
      machine_kernel_modules:
        type: list
        elements: str
        default:
        - overlay
        - br_netfilter
        - vxlan
        - nf_tables
        description: Kernel modules to load, unless they are built in.
      machine_contain_traffic:
        type: bool
        default: true
        description: Keep packets for the pod and Service CIDRs off the default route.
