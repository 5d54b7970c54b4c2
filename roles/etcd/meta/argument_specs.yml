---
argument_specs:
  main:
    short_description: Runs an etcd member as a static pod (stacked) or a systemd unit (external).
    description:
    - All initial members start together from the same empty snapshot.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      etcd_data_dir:
        type: path
        default: /var/lib/etcd
        description: Data directory. labtool commands, including `delete`, only support the default.
      etcd_initial_cluster:
        type: str
        default: ''
        description: Value of `--initial-cluster`. Defaults to the lab's original members.
      etcd_begins:
        type: bool
        default: true
        description: Initialize a new member with an empty store. If false, it receives its data
          from the leader.
      etcd_snapshot_count:
        type: int
        default: 10000
        description: Number of committed entries between snapshots.
      etcd_quota_backend_bytes:
        type: int
        default: 2147483648
        description: Database size in bytes at which etcd raises the NOSPACE alarm and rejects
          writes.
