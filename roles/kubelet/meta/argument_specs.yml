---
argument_specs:
  main:
    short_description: Runs the kubelet under systemd, with kubeadm's drop-in.
    description:
    - Control-plane nodes start with a client certificate; workers use TLS bootstrapping. The
      cluster CA signs the serving certificate, so the API server can verify it.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
