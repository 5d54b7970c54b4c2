---
# Admission plugins to enable in addition to the defaults.
control_plane_admission_plugins:
- NodeRestriction
# GOGC for the API server. Go's default of 100 uses 20 to 45 MiB more memory.
control_plane_apiserver_gogc: 50
# Days to retain audit log files.
control_plane_audit_max_age: 7
# Number of audit log files to retain.
control_plane_audit_max_backups: 3
# Size in megabytes at which the audit log is rotated.
control_plane_audit_max_size: 50
# API request burst limit of the controller manager.
control_plane_kcm_burst: 200
# API requests per second for the controller manager. The upstream default of 20 slows its startup.
control_plane_kcm_qps: 100
