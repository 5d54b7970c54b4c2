---
# Clamp OOM scores, and omit what else a node in a container cannot grant.
cri_o_restrict_oom_score_adj: true
