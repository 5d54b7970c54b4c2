---
# Number of CoreDNS replicas.
coredns_replicas: 2
