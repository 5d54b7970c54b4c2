"""Faults in API servers, etcd, schedulers and controller managers."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import (
    MASTERS,
    Batch,
    Fault,
    Step,
    expect_on_nodes,
    expect_on_paths,
)

API_MANIFEST = "$MANIFESTS/kube-apiserver.yaml"
_ETCD = "$MANIFESTS/etcd.yaml"
_ENCRYPTION_CONFIG = "$PKI/encryption-config.yaml"

# Wrong flags for one API server: description -> (sed expression, expected failures).
_FLAGS = {
    "anonymous requests are enabled": (
        "s|--authentication-config=.*|--anonymous-auth=true|",
        {"APISERVER-ANONYMOUS[m1]": "kube-apiserver on m1 did not reject .* at .*secrets"},
    ),
    "NodeRestriction is off": (
        "/--enable-admission-plugins=/d",
        {
            "APISERVER-ADMISSION-PLUGINS[m1]": "kube-apiserver on m1 runs without NodeRestriction",
            "APISERVER-ADMISSION-NODE[m1]": (
                "the kubelet on m1 is allowed to set a reserved label on itself"
            ),
        },
    ),
    "it uses another node's etcd member, which is harmless": (
        "s|--etcd-servers=.*|--etcd-servers=https://$M2:2379|",
        {},
    ),
    "the audit log has no policy": (
        "/--audit-policy-file=/d",
        {
            "APISERVER-AUDIT-LOG[m1]": "the audit log on m1 has no entry for the test request",
            "APISERVER-AUDIT-FILE[m1]": "no audit policy is configured",
        },
    ),
    "the wrong front proxy is trusted": (
        "s|--requestheader-allowed-names=.*|--requestheader-allowed-names=nobody|",
        {"APISERVER-FRONT-PROXY[m1]": "on m1 does not trust X-Remote-User from the front proxy"},
    ),
}


def _edit_api() -> str:
    """Return a script that applies all of `_FLAGS` and a fake version in one manifest edit."""
    seds = " ".join(f'"{sed}"' for sed, _ in _FLAGS.values())
    return f"""
other kube-apiserver "$VERSION"
edit {API_MANIFEST} {seds} "$(remount kube-apiserver | head -1)" \
"$(remount kube-apiserver | tail -1)"
"""


_API_READY = "curl -sf --cacert $PKI/ca.crt https://$ADDRESS:6443/readyz"
AWAIT_API_READY = f"soon 120 '{_API_READY}'"
_M3_PATHS = ("m1>m3", "m2>m3", "m3>m1", "m3>m2")
_NO_RESPONSE = "no response|request timed out"

API_SERVER = Batch(
    "api server",
    (
        Fault(
            "anonymous users can read metrics and Secrets",
            (
                Step(
                    "m1",
                    "kc create clusterrolebinding labtool-break --clusterrole=system:monitoring "
                    "--user=system:anonymous\n"
                    "kc -n kube-system create rolebinding labtool-break --clusterrole=edit "
                    "--user=system:anonymous",
                    "API=$M2 kc -n kube-system delete clusterrolebinding,rolebinding labtool-break",
                ),
            ),
            {"APISERVER-METRICS[m1]": "kube-apiserver on m1 did not reject an anonymous client"},
        ),
        Fault(
            "Secrets are stored unencrypted",
            (
                Step(
                    "m1",
                    f"edit {_ENCRYPTION_CONFIG} '/- identity/d' "
                    "'s/^\\( *\\)providers:/&\\n\\1- identity: {}/'",
                    f"back {_ENCRYPTION_CONFIG}",
                ),
            ),
            {
                **expect_on_nodes(
                    "APISERVER-ENCRYPTION-AT-REST",
                    "a Secret is stored unencrypted in etcd",
                    MASTERS,
                ),
                "APISERVER-ENCRYPTION-SAME": "encryption configuration on m1 differs",
            },
        ),
        Fault(
            "an API server has the wrong version and flags",
            (
                Step(
                    "m1",
                    _edit_api(),
                    f"back {API_MANIFEST}",
                    wait=AWAIT_API_READY,
                    healed=AWAIT_API_READY,
                ),
            ),
            {
                "APISERVER-VERSION[m1]": r"kube-apiserver on m1 is v\S+, not v",
                **{row: pattern for _, rows in _FLAGS.values() for row, pattern in rows.items()},
            },
        ),
        Fault(
            "the API is blocked on loopback",
            (
                Step(
                    "m1",
                    "true",
                    "pass",
                    # The API server needs a connection to itself before it becomes ready.
                    wait="drop 'input: ip daddr 127.0.0.1 tcp dport 6443 ct state new reject'",
                ),
            ),
            {"APISERVER-TLS[m1]": "kube-apiserver on m1 uses no TLS on 127.0.0.1"},
        ),
        Fault(
            "two backends are missing from HAProxy",
            (
                Step(
                    "lb1",
                    "edit /etc/haproxy/haproxy.cfg '/^ *server m[23] .* verifyhost /d'\n"
                    "systemctl restart haproxy",
                    "back /etc/haproxy/haproxy.cfg; systemctl restart haproxy",
                ),
            ),
            {"LB-BACKENDS[lb1]": "haproxy has the wrong backends, expected m1, m2, m3"},
        ),
        Fault(
            "one node's VXLAN is blocked",
            (
                Step(
                    "m3",
                    "API=$M2 kc cordon m3\n"
                    "drop 'input: udp dport 8472 drop' 'output: udp dport 8472 drop'",
                    "pass; API=$M2 kc uncordon m3",
                ),
            ),
            {
                **expect_on_paths("CNI-TCP", _NO_RESPONSE, *_M3_PATHS),
                **expect_on_paths("CNI-UDP", _NO_RESPONSE, *_M3_PATHS),
                **expect_on_nodes("CNI-NODE", "pod probe-m., from {}, did not return 200", MASTERS),
                "APISERVER-POD-PROXY[m3]": _NO_RESPONSE,
            },
        ),
    ),
    only=(
        "PORTS",
        "APISERVER",
        "LB",
        "CNI-TCP",
        "CNI-UDP",
        "CNI-NODE",
        "KUBELET-LOGS",
        "KUBELET-EXEC",
    ),
    restart=(Step("m1", "restart_pod kube-apiserver"),),
)

_OPEN_METRICS = (
    r"s|--leader-elect=true|&\n    - --authorization-always-allow-paths="
    "/healthz,/livez,/readyz,/metrics|"
)
_OPEN_ETCD = " ".join(
    f"'{sed}'"
    for sed in (
        "/--client-cert-auth=true/d; /--trusted-ca-file=/d",
        "s|--peer-trusted-ca-file=.*|--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/both.pem|",
        "s|http://127.0.0.1:2381|http://0.0.0.0:2381|",
    )
)

INSECURE_ENDPOINTS = Batch(
    "insecure endpoints",
    (
        Fault(
            "etcd accepts any client and has the wrong version",
            (
                Step(
                    "m1",
                    "cat $PKI/etcd/ca.crt $PKI/ca.crt >$PKI/etcd/both.pem\n"
                    'other etcd "$(etcdctl version | grep etcdctl)"\n'
                    f"edit {_ETCD} {_OPEN_ETCD} "
                    '"$(remount etcd | head -1)" "$(remount etcd | tail -1)"',
                    f"back {_ETCD}",
                    wait=f"soon 90 'curl -sf http://$ADDRESS:2381/readyz'\n{AWAIT_API_READY}",
                    healed="soon 90 '! curl -s http://$ADDRESS:2381/readyz'\n"
                    "soon 90 'curl -sf http://127.0.0.1:2381/readyz'\n"
                    f"rm -f $PKI/etcd/both.pem; {AWAIT_API_READY}",
                ),
            ),
            {
                "ETCD-VERSION[m1]": r"etcd on m1 is \d\S+, not \d",
                "ETCD-CLIENT-TLS[m1]": "etcd on m1 accepted a client without a certificate at",
                "ETCD-PEER-TLS[m1]": "etcd on m1 accepted .* from the Kubernetes CA at",
            },
        ),
        Fault(
            "anonymous users can read controller metrics, which is harmless",
            (
                Step(
                    "m1",
                    f"edit $MANIFESTS/kube-scheduler.yaml '{_OPEN_METRICS}'\n"
                    f"edit $MANIFESTS/kube-controller-manager.yaml '{_OPEN_METRICS}'",
                    "back $MANIFESTS/kube-scheduler.yaml $MANIFESTS/kube-controller-manager.yaml",
                    wait="soon 90 'curl -skf https://127.0.0.1:10259/metrics'\n"
                    "soon 90 'curl -skf https://127.0.0.1:10257/metrics'",
                    healed="soon 90 '! curl -skf https://127.0.0.1:10259/metrics'\n"
                    "soon 90 '! curl -skf https://127.0.0.1:10257/metrics'\n"
                    "soon 90 'curl -skf https://127.0.0.1:10259/healthz'\n"
                    "soon 90 'curl -skf https://127.0.0.1:10257/healthz'",
                ),
            ),
            {},
        ),
        *(
            Fault(
                f"no {name} on {node}",
                (
                    Step(
                        node,
                        f"mv $MANIFESTS/{name}.yaml $kept/",
                        f"mv $kept/{name}.yaml $MANIFESTS/",
                        # Another instance must have become the leader by then.
                        wait=f"soon 60 '! pidof {name}'\nsoon 90 'fresh {name} {node}'",
                        healed=f"soon 90 'curl -skf https://127.0.0.1:{port}/healthz'\n"
                        f"soon 60 'fresh {name} none'",
                    ),
                ),
                {
                    f"{check}-HEALTHZ[{node}]": f"{name} on {node} did not return 200",
                    f"{check}-METRICS[{node}]": f"{name} on {node} did not reject an anonymous",
                    f"PORTS-OPEN[{node}:{port}]": f"{name} .* is not listening on tcp port {port}",
                    f"KUBELET-STATIC-PODS[{node}]": f".*/{name}.yaml is missing on {node}",
                },
            )
            for name, check, node, port in (
                ("kube-scheduler", "SCHEDULER", "m2", 10259),
                ("kube-controller-manager", "KCM", "m3", 10257),
            )
        ),
    ),
    only=(
        "PORTS", "ETCD", "KUBELET-STATIC-PODS",
        "SCHEDULER", "KCM-HEALTHZ", "KCM-METRICS", "KCM-LEADER", "KCM-REPLICAS",
    ),
    restart=(Step("m1", "restart_pod etcd kube-scheduler kube-controller-manager"),),
)  # fmt: skip

# HAProxy checks each backend every second, and marks it down after two failures.
_AWAIT_BACKEND_DOWN = """
soon 60 'curl -s "http://127.0.0.1:8404/stats;csv" | grep ^masters,m3, | grep -qE "NOLB|DOWN"'
"""

ETCD_PARTITION = Batch(
    "etcd partition",
    (
        Fault(
            "one etcd member is partitioned from the others",
            (
                Step(
                    "m3",
                    'drop "output: ip daddr { $M1, $M2 } tcp dport 2380 drop" '
                    '"output: ip daddr { $M1, $M2 } tcp sport 2380 drop" '
                    '"input: ip saddr { $M1, $M2 } tcp dport { 2379, 2380 } reject with tcp reset"',
                    "pass",
                    wait="soon 30 'curl -s http://127.0.0.1:2381/metrics | "
                    "grep -q ^etcd_server_has_leader.0'\n"
                    "soon 30 '! curl -m 3 -sf --cacert $PKI/ca.crt https://$ADDRESS:6443/readyz'",
                    healed=f"soon 60 '{_API_READY}'",
                ),
                Step("lb1", "", wait=_AWAIT_BACKEND_DOWN),
            ),
            {
                "ETCD-HEALTH[m3]": "the etcd member on m3 is not healthy",
                "ETCD-LEADER": "the etcd members disagree on the leader",
                "ETCD-MEMBERS[m3]": "etcdctl failed on m3",
                "ETCD-METRICS[m3]": "etcd on m3 has no leader",
                "APISERVER-READYZ[m3]": "kube-apiserver on m3 is unhealthy: .*",
                "APISERVER-LIVEZ[m3]": "kube-apiserver on m3 is unhealthy: .*",
                "APISERVER-ANONYMOUS[m3]": "kube-apiserver on m3 did not return 200",
                "APISERVER-AUDIT-LOG[m3]": "did not respond to the test request",
                "APISERVER-ADMISSION-NODE[m3]": "with m3's certificate, the API did not return 200",
                "KUBELET-ROTATION[m3]": "m3 cannot read its Node",
                "LB-BACKENDS[lb1]": "haproxy marked backend m3 as down",
                "LB-SPREAD[lb1]": "m3 received none",
            },
            also=("APISERVER-METRICS[m3]",),
            why="the metrics include etcd's database size, which requires a query to etcd",
        ),
    ),
    only=(
        *(
            f"ETCD-{part}"
            for part in (
                "HEALTH", "MEMBERS", "ODD", "LEADER", "VERSION", "ALARM", "CLIENT-TLS", "PEER-TLS",
                "SERVER-CERT", "PEER-CERT", "METRICS", "DATA",
            )
        ),
        *(
            f"APISERVER-{part}"
            for part in (
                "READYZ", "LIVEZ", "VERSION", "METRICS", "ANONYMOUS", "ETCD", "CERT", "TLS",
                "SERVICE", "FRONT-PROXY", "ADMISSION-NODE", "ADMISSION-PLUGINS", "AUDIT-LOG",
                "AUDIT-FILE",
            )
        ),
        "KUBELET-ROTATION", "LB-UNIT", "LB-BACKENDS", "LB-SPREAD", "LB-STATISTICS",
    ),
)  # fmt: skip
