---
# Fraction of node memory for Cilium's BPF maps.
cni_cilium_tables: '0.0025'
