---
# OOM score adjustment. The upstream default of -999 requires CAP_SYS_RESOURCE.
kube_proxy_oom_score_adj: 0
