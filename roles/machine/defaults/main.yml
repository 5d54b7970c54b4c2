---
# Packages for control-plane and worker nodes.
machine_node_packages:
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
# Packages for external etcd nodes.
machine_etcd_packages:
- iproute2
- openssl
- procps
# Packages for load balancers.
machine_balancer_packages:
- haproxy
- iproute2
- openssl
- procps
# Kernel modules to load, unless they are built in.
machine_kernel_modules:
- overlay
- br_netfilter
- vxlan
- nf_tables
# Keep packets for the pod and Service CIDRs off the default route.
machine_contain_traffic: true
