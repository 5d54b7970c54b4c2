---
# VXLAN network identifier.
cni_flannel_vni: 1
# MTU of the node network. Used with IPv6, whose header needs 20 more bytes than Flannel reserves.
cni_flannel_node_mtu: 1500
