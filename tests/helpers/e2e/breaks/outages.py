"""Outages that leave only read-only checks possible: no load balancer, or no controllers."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import MASTERS, Batch, Fault, Step, expect_on_nodes

BALANCER_DOWN = Batch(
    "load balancer down",
    (
        Fault(
            "HAProxy is stopped",
            (Step("lb1", "systemctl stop haproxy", "systemctl start haproxy"),),
            {
                "LB-UNIT[lb1]": "haproxy.service on lb1 is inactive, not active",
                "LB-HTTPS": "the API did not respond at https://127.0.0.1:",
                "LB-BACKENDS[lb1]": "haproxy's stats page did not respond on loopback",
                "LB-SPREAD[lb1]": "haproxy's stats page did not respond on loopback",
                "LB-STATISTICS[lb1]": "haproxy's stats page did not respond on loopback",
                "PORTS-OPEN[lb1:6443]": "haproxy .* is not listening on tcp port 6443 on lb1",
                "PORTS-OPEN[lb1:8404]": "haproxy .* is not listening on tcp port 8404 on lb1",
            },
        ),
        Fault(
            "IP forwarding is disabled",
            (
                Step(
                    "m3",
                    "sysctl -qw net.ipv4.ip_forward=0",
                    "sysctl -qw net.ipv4.ip_forward=1",
                ),
            ),
            {"HOST-FORWARDING[m3]": "net.ipv4.ip_forward is 0, not 1"},
        ),
        Fault(
            "etcd has no space left",
            (Step("m1", "inject etcd-alarm-not-disarmed", "member alarm disarm"),),
            # The members still commit proposals, so ETCD-HEALTH passes.
            {"ETCD-ALARM": "etcd has raised an alarm"},
            also=tuple(f"PORTS-OPEN[{m}:{port}]" for m in MASTERS for port in (10257, 10259)),
            why="a leader that cannot renew its Lease exits after 10 s",
        ),
    ),
    only=("HOST", "PORTS", "LB", "ETCD-ALARM", "ETCD-HEALTH", "ETCD-MEMBERS", "ETCD-LEADER"),
)

_REMOVE_MANIFESTS = (
    "mv $MANIFESTS/kube-scheduler.yaml $MANIFESTS/kube-controller-manager.yaml $kept/"
)
_RESTORE_MANIFESTS = "mv $kept/kube-scheduler.yaml $kept/kube-controller-manager.yaml $MANIFESTS/"
_STOPPED = "soon 60 '! pidof kube-scheduler && ! pidof kube-controller-manager'"
_EXPIRED_LEASE = '{"spec":{"renewTime":"2020-01-01T00:00:00.000000Z"}}'
_EXPIRE_LEASES = f"""
sleep 1
for name in kube-scheduler kube-controller-manager; do
  kc -n kube-system patch lease $name --type=merge -p '{_EXPIRED_LEASE}'
done
"""
# The kubelet on the node without etcd may be stuck waiting for its API server
# (docs/etcd/failover.md).
_NO_POD = "pod probe-m2 is not Ready"

NO_CONTROLLERS = Batch(
    "no controllers",
    (
        Fault(
            "no scheduler or controller manager is running",
            (
                *(
                    Step(node, _REMOVE_MANIFESTS, _RESTORE_MANIFESTS, wait=_STOPPED)
                    for node in ("m2", "m3")
                ),
                Step(
                    "m1",
                    _REMOVE_MANIFESTS + "\n" + _STOPPED,
                    _RESTORE_MANIFESTS,
                    wait="soon 30 '! curl -sk https://127.0.0.1:10259/healthz'\n" + _EXPIRE_LEASES,
                    healed="soon 90 'fresh kube-scheduler none'\n"
                    "soon 90 'fresh kube-controller-manager none'",
                ),
            ),
            {
                **expect_on_nodes(
                    "SCHEDULER-HEALTHZ", "kube-scheduler on {} did not return 200", MASTERS
                ),
                **expect_on_nodes(
                    "SCHEDULER-METRICS", "kube-scheduler on {} did not reject", MASTERS
                ),
                **expect_on_nodes(
                    "KCM-HEALTHZ", "kube-controller-manager on {} did not return 200", MASTERS
                ),
                **expect_on_nodes(
                    "KCM-METRICS", "kube-controller-manager on {} did not reject", MASTERS
                ),
                **{
                    f"PORTS-OPEN[{node}:{port}]": f"is not listening on tcp port {port} on {node}"
                    for node in MASTERS
                    for port in (10257, 10259)
                },
                "KUBELET-STATIC-PODS[m1]": ".*/kube-controller-manager.yaml is missing on m1",
                "KUBELET-STATIC-PODS[m3]": ".*/kube-controller-manager.yaml is missing on m3",
                "SCHEDULER-LEADER": "kube-scheduler has no leader",
                "SCHEDULER-POD": "the scheduler assigns a node to a new pod",
                "SCHEDULER-AFFINITY": "the pod with affinity for m3 is scheduled",
                "SCHEDULER-NOWHERE": "the scheduler marks a pod as unschedulable",
                "KCM-LEADER": "kube-controller-manager has no leader",
                "KCM-REPLICAS": "the Deployment gets a pod",
                "KCM-REPLACEMENT": "the Deployment gets a pod",
                "KCM-CSR": "the approved certificate request is signed",
                "KCM-NAMESPACE": "the new namespace gets a service account",
                "KCM-TOKEN": "the token Secret is populated",
                "KCM-GC": "the dependents of a deleted object are garbage collected",
                "KUBEADM-TOKEN": "cluster-info is signed with a new bootstrap token",
                "OBJECTS-SERVICE": f"the Service lists its ready pods|{_NO_POD}",
                "OBJECTS-RESOURCEQUOTA": "the ResourceQuota reports usage",
            },
        ),
        Fault(
            "etcd is stopped on one node",
            (
                Step(
                    "m2",
                    "mv $MANIFESTS/etcd.yaml $kept/",
                    # Without a restart, the kubelet would wait minutes before starting any pod
                    # (docs/etcd/failover.md).
                    "mv $kept/etcd.yaml $MANIFESTS/; systemctl restart kubelet",
                    wait="soon 60 '! pidof etcd'",
                    healed="soon 90 'member endpoint health'",
                ),
            ),
            {
                "ETCD-HEALTH[m2]": "the etcd member on m2 is not healthy",
                "ETCD-MEMBERS[m2]": "etcdctl failed on m2",
                "ETCD-LEADER": "etcdctl failed on m2",
                "ETCD-VERSION[m2]": "etcdctl failed on m2",
                "ETCD-HASH": "failed to query all etcd members|of 3 etcd members responded",
                "ETCD-CLIENT-TLS[m2]": "etcd on m2 did not return 200",
                "ETCD-PEER-TLS[m2]": "etcd on m2 did not return 200",
                "ETCD-SERVER-CERT[m2]": "etcd on m2 presented no certificate on port 2379",
                "ETCD-PEER-CERT[m2]": "etcd on m2 presented no certificate on port 2380",
                "ETCD-METRICS[m2]": "etcd on m2 did not return 200",
                # Without etcd, the API server eventually fails its liveness probe.
                "APISERVER-ETCD[m2]": "on m2 has no connection to etcd|is not running on m2",
                **{
                    f"PORTS-OPEN[m2:{port}]": f"etcd .* is not listening on tcp port {port} on m2"
                    for port in (2379, 2380, 2381)
                },
                "KUBELET-STATIC-PODS[m2]": "/etc/kubernetes/manifests/etcd.yaml is missing on m2",
            },
        ),
    ),
    only=(
        "PORTS", "ETCD", "SCHEDULER", "KCM", "KUBEADM-TOKEN", "OBJECTS-SERVICE",
        "OBJECTS-RESOURCEQUOTA", "OBJECTS-LIMITRANGE", "KUBELET-STATIC-PODS", "APISERVER-ETCD",
    ),
)  # fmt: skip
