---
_machine_runs_pods: "{{ node.role in ['master', 'worker'] }}"
