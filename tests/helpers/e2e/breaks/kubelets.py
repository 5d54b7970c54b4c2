"""Faults in kubelets and the container runtime."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_SERVING_CERT = "/var/lib/kubelet/pki/kubelet.crt"
_DEFAULTS_FILE = "/etc/default/kubelet"
_RUNC_WITHOUT_SECCOMP = r"""
keep /usr/local/bin/runc; cp /usr/local/bin/runc /root/runc
cat >/root/runc-without <<'END'
#!/bin/sh
# A runc without seccomp: it neither advertises nor applies it.
bundle=; create=
for word; do
  [ "$previous" = --bundle ] && bundle=$word
  [ "$word" = create ] && create=yes
  [ "$word" = --version ] && { /root/runc --version | grep -v seccomp; exit; }
  previous=$word
done
if [ -n "$create" ] && [ -n "$bundle" ]; then
  python3 - "$bundle/config.json" <<'DONE'
import json, sys
path = sys.argv[1]
config = json.load(open(path))
config["linux"].pop("seccomp", None)
json.dump(config, open(path, "w"))
DONE
fi
exec /root/runc "$@"
END
chmod 755 /root/runc-without; mv /root/runc-without /usr/local/bin/runc
"""
_FAKE_CONTAINERD_VERSION = """
keep /usr/local/bin/containerd
other containerd "$(containerd --version)"
mv /root/other/containerd /usr/local/bin/containerd
systemctl restart containerd
"""
_TAKE_HEALTH_PORT = """
systemctl stop kubelet
systemd-run --quiet --unit=labtool-foreign python3 -m http.server 10248 --bind 127.0.0.1
soon 10 'ss -Hlnt | grep -q :10248'
"""
_RESTART_KUBELET = """
systemctl daemon-reload; systemctl restart kubelet; sleep 2
soon 90 'kc get --raw /api/v1/nodes/$NODE/proxy/healthz'
kc -n kube-system wait --for=condition=Ready pod -l tier=control-plane \
  --field-selector "spec.nodeName=$NODE" --timeout=$((90 * PACE))s
"""


def _add_flag(flag: str) -> str:
    """Return a command that adds a flag to the kubelet."""
    return f"keep {_DEFAULTS_FILE}; sed -i 's|^KUBELET_EXTRA_ARGS=.*|& {flag}|' {_DEFAULTS_FILE}"


def _undo_flags() -> str:
    return f"back {_DEFAULTS_FILE}"


FLAGS = Batch(
    "kubelets",
    (
        Fault(
            "the read-only port is open",
            (Step("m1", _add_flag("--read-only-port=10255"), _undo_flags()),),
            {"PORTS-KNOWN[m1]": r"unknown listener on m1: kubelet on tcp \S+:10255"},
        ),
        Fault(
            "pods get the wrong cluster domain",
            (Step("m1", _add_flag("--cluster-domain=other.local"), _undo_flags()),),
            {
                "KUBELET-CONFIG[m1]": "on m1 runs with clusterDomain=other.local, not",
                "DNS-RESOLV[m1]": (
                    "resolv.conf of a pod on m1 does not contain '.*labtool-verify.svc"
                ),
                "DNS-SERVICE[m1]": "waiting until probe resolves in pod probe-m1",
            },
        ),
        Fault(
            "the kubelet's certificate lacks its host name",
            (
                Step(
                    "m1",
                    "inject kubelet-serving-cert-wrong-san SAN=IP:$ADDRESS",
                    f"back {_SERVING_CERT}",
                ),
            ),
            {"KUBELET-SERVING-CERT[m1]": "certificate on m1 is not valid for m1"},
        ),
        Fault(
            "containerd has the wrong version",
            (
                Step(
                    "m1",
                    _FAKE_CONTAINERD_VERSION,
                    "back /usr/local/bin/containerd; systemctl restart containerd",
                    wait="soon 60 crictl version",
                    healed="soon 60 crictl version",
                ),
            ),
            {"RUNTIME-VERSION[m1]": r"containerd on m1 is v?\d\S+, not v?\d"},
        ),
        Fault(
            "anonymous requests are enabled",
            (Step("m2", _add_flag("--anonymous-auth=true"), _undo_flags()),),
            {
                "KUBELET-ANONYMOUS[m2]": (
                    "kubelet on m2 did not reject an anonymous client with 401"
                ),
                "KUBELET-CONFIG[m2]": "allows anonymous requests",
            },
        ),
        Fault(
            "the kubelet has no bootstrap kubeconfig, which is harmless",
            (
                Step(
                    "m2",
                    "edit /etc/systemd/system/kubelet.service.d/10-kubeadm.conf "
                    "'s/--bootstrap-kubeconfig=[^ ]* //'",
                    "back /etc/systemd/system/kubelet.service.d/10-kubeadm.conf",
                ),
            ),
            {},
        ),
        Fault(
            "runc lacks seccomp support",
            (Step("m2", _RUNC_WITHOUT_SECCOMP, "back /usr/local/bin/runc"),),
            {
                "RUNTIME-RUNC[m2]": "runc was built without seccomp",
                "RUNTIME-CONTAINER[m2]": (
                    "on m2 with the RuntimeDefault seccomp profile has no seccomp filter"
                ),
            },
        ),
        Fault(
            "another process holds the kubelet's health port",
            (Step("m3", _TAKE_HEALTH_PORT, "systemctl stop labtool-foreign"),),
            {
                "PORTS-KNOWN[m3]": "unknown listener on m3: python3 on tcp 127.0.0.1:10248",
                "KUBELET-HEALTHZ[m3]": "kubelet on m3 did not return 200",
                "PORTS-OPEN[m3:10248]": (
                    r"kubelet \(health\) is not listening on tcp port 10248 on m3"
                ),
            },
        ),
        Fault(
            "containerd's streaming port is blocked",
            (
                Step(
                    "m3",
                    "kc cordon m3; drop 'input: tcp dport 10010 reject with tcp reset'",
                    "pass; kc uncordon m3",
                ),
            ),
            {
                "KUBELET-EXEC[m3]": (
                    "a command in a pod failed|failed to open the exec stream to a pod"
                ),
                "KUBELET-PORT-FORWARD[m3]": "failed to open the portforward stream to a pod",
                "PORTS-OPEN[m3:10010]": "containerd .* is not accepting connections on m3",
            },
        ),
        Fault(
            "a backend has weight 0 and the stats page is exposed",
            (
                Step(
                    "lb1",
                    "edit /etc/haproxy/haproxy.cfg 's/^ *server m3 .* verifyhost .*/& weight 0/' "
                    "'s/bind 127.0.0.1:8404/bind 0.0.0.0:8404/'\nsystemctl restart haproxy",
                    "back /etc/haproxy/haproxy.cfg; systemctl restart haproxy",
                ),
            ),
            {"LB-SPREAD[lb1]": r"m3 received none of \d+ new connections"},
        ),
    ),
    only=("HOST", "PORTS", "RUNTIME", "KUBELET", "LB", "DNS"),
    restart=(
        Step("m1", _RESTART_KUBELET),
        Step("m2", _RESTART_KUBELET),
        Step("m3", _RESTART_KUBELET),
    ),
)

_LEASE = "kc -n kube-node-lease patch lease m3 --type=merge -p"
_EXPIRED_LEASE = '{"spec":{"renewTime":"2020-01-01T00:00:00.000000Z"}}'
_CNI = "/etc/cni/net.d/10-flannel.conflist"
_PARTS = (
    "UNIT", "FLAGS", "HEALTHZ", "ANONYMOUS", "SERVING-CERT", "ROTATION", "CONFIG", "NODE",
    "LEASE", "STATIC-PODS",
)  # fmt: skip

STOPPED = Batch(
    "nodes not ready",
    (
        Fault(
            "the kubelet is stopped",
            (
                Step(
                    "m3",
                    "systemctl stop kubelet",
                    "systemctl start kubelet",
                    healed="soon 60 'condition m3 True'",
                ),
                Step(
                    "m1",
                    "soon 20 '! curl -sk https://$M3:10250/healthz'\n"
                    f"{_LEASE} '{_EXPIRED_LEASE}'",
                ),
            ),
            {
                "KUBELET-UNIT[m3]": "kubelet.service on m3 is inactive",
                "KUBELET-FLAGS[m3]": "kubelet is not running on m3",
                "KUBELET-HEALTHZ[m3]": "kubelet on m3 did not return 200",
                "KUBELET-ANONYMOUS[m3]": "kubelet on m3 did not reject an anonymous client",
                "KUBELET-SERVING-CERT[m3]": "certificate on m3 is not valid for",
                "KUBELET-CONFIG[m3]": "/api/v1/nodes/m3/proxy/configz",
                "KUBELET-LEASE[m3]": r"the last heartbeat of m3 is \d+ s old",
                "PORTS-OPEN[m3:10250]": r"kubelet \(.*\) is not listening on tcp port 10250 on m3",
                "PORTS-OPEN[m3:10248]": r"kubelet \(.*\) is not listening on tcp port 10248 on m3",
            },
            also=("KUBELET-NODE[m3]", "KUBELET-STATIC-PODS[m3]"),
            why="after 40 s without a heartbeat the node is no longer Ready, nor are its pods",
        ),
        Fault(
            "the CNI configuration is missing",
            (
                Step(
                    "m2",
                    f"keep {_CNI}\ninject cni-config-missing",
                    f"back {_CNI}",
                    wait="soon 60 'condition m2 False'",
                    healed="soon 60 'condition m2 True'",
                ),
            ),
            {
                "RUNTIME-CRI[m2]": "containerd on m2 reports NetworkReady=false",
                "KUBELET-NODE[m2]": "node m2 is not Ready",
            },
            also=("KUBELET-STATIC-PODS[m2]",),
            why="pods on a NotReady node are marked unready until the kubelet updates them",
        ),
    ),
    only=(
        "PORTS", "RUNTIME-CRI", "RUNTIME-VERSION", "RUNTIME-CGROUP-DRIVER", "RUNTIME-RUNC",
        "RUNTIME-SANDBOX", *(f"KUBELET-{part}" for part in _PARTS),
    ),
)  # fmt: skip
