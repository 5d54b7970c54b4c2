---
argument_specs:
  main:
    short_description: Runs the API server, controller manager and scheduler as static pods.
    description:
    - Each API server connects to its local etcd member, or to all members of an external etcd.
      It writes an audit log and encrypts Secrets at rest. Anonymous requests can only read the
      health endpoints and cluster-info.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
      control_plane_admission_plugins:
        type: list
        default:
        - NodeRestriction
        description: Admission plugins to enable in addition to the defaults.
        elements: str
      control_plane_apiserver_gogc:
        type: int
        default: 50
        description: GOGC for the API server. Go's default of 100 uses 20 to 45 MiB more memory.
      control_plane_audit_max_age:
        type: int
        default: 7
        description: Days to retain audit log files.
      control_plane_audit_max_backups:
        type: int
        default: 3
        description: Number of audit log files to retain.
      control_plane_audit_max_size:
        type: int
        default: 50
        description: Size in megabytes at which the audit log is rotated.
      control_plane_kcm_burst:
        type: int
        default: 200
        description: API request burst limit of the controller manager.
      control_plane_kcm_qps:
        type: int
        default: 100
        description: API requests per second for the controller manager. The upstream default
          of 20 slows its startup.
