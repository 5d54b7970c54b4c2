---
argument_specs:
  main:
    short_description: Installs keys, certificates and kubeconfigs at kubeadm's paths.
    description:
    - The CAs, certificates and service account keys are generated once, in the lab's state directory
      on the controller. A certificate is reissued only if its SANs or issuer change or it is
      about to expire.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
