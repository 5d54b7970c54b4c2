"""Restarts and stops components on a node without disrupting the cluster.

pods_and_units.py  restarts static pods and systemd units in order, and waits for readiness
leader.py          transfers etcd leadership before a member is restarted
leases.py          releases the leader Leases of restarted components
after_kubelet.py   waits for static pods to settle after a kubelet restart

Restarts caused by changed configuration files are not handled here, because the roles must also
work without labtool. See `labtool.node.deploy` and the etcd role's `hand-over.sh`.
"""
