---
# Netfilter queue number for packets that await a verdict.
network_policies_queue: 98
