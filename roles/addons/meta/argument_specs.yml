---
argument_specs:
  main:
    short_description: Applies the cluster's manifests when the API server is ready.
    description:
    - Runs `kubectl apply` on `/etc/kubernetes/addons` through the local API server. New control-plane
      nodes get kubeadm's labels once, and its taint if the lab has workers.
    options:
      lab: &lab
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node: &node
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      addons_timeout:
        type: int
        default: 120
        description: Seconds to wait for the API server.
      addons_metrics_resolution: &metrics_resolution
        type: int
        default: 15
        description: metrics-server scrape interval in seconds (minimum 12).
      addons_load_balancer_addresses: &load_balancer_addresses
        type: list
        elements: str
        default: []
        description: LoadBalancer address ranges (first-last). Defaults to the end of the node
          subnet, or none on SSH hosts.
      addons_monitoring_interval: &monitoring_interval
        type: int
        default: 15
        description: VictoriaMetrics scrape interval in seconds.
  write:
    short_description: Writes the manifests of enabled add-ons.
    description:
    - Use with `tasks_from`. The main entry point applies the manifests.
    options:
      lab: *lab
      node: *node
      addons_metrics_resolution: *metrics_resolution
      addons_load_balancer_addresses: *load_balancer_addresses
      addons_monitoring_interval: *monitoring_interval
