---
# Clamp OOM score adjustments. Required without CAP_SYS_RESOURCE, such as in a container.
containerd_restrict_oom_score_adj: true
