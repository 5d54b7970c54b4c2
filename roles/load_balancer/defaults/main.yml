---
# Idle connection timeout, in HAProxy's time format.
load_balancer_idle_timeout: 4h
# Network interface for the virtual IP.
load_balancer_interface: eth0
# VRRP router ID (1 to 255). Must be unique on the network.
load_balancer_virtual_router_id: 51
