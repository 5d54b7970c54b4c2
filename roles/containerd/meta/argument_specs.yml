---
argument_specs:
  main:
    short_description: Configures and starts containerd.
    description:
    - containerd and the kubelet use the same cgroup driver, which depends on the host's cgroup
      version.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      containerd_restrict_oom_score_adj:
        type: bool
        default: true
        description: Clamp OOM score adjustments. Required without CAP_SYS_RESOURCE, such as in
          a container.
