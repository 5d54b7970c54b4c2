"""Faults for the metrics add-on."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_ROLE = "system:controller:horizontal-pod-autoscaler"
_ROLLED_OUT = "kc -n kube-system rollout status deployment metrics-server --timeout=$((90 * PACE))s"
# The new pod cannot start, so the old one keeps serving.
_LAST_FLAG = "/spec/template/spec/containers/0/args/-"

BATCH = Batch(
    "metrics",
    (
        Fault(
            "metrics-server has conflicting TLS flags",
            (
                Step(
                    "m1",
                    "kc -n kube-system patch deployment metrics-server --type json -p "
                    f"""'[{{"op":"add","path":"{_LAST_FLAG}","value":"--kubelet-insecure-tls"}}]'""",
                    REAPPLY,
                    wait="soon 30 'kc -n kube-system get pod -o yaml | grep kubelet-insecure-tls'",
                    healed=_ROLLED_OUT,
                ),
            ),
            {"METRICS-TLS": "cannot start with both --kubelet-insecure-tls and"},
        ),
        Fault(
            "the kubelet on w1 cannot be scraped",
            (
                Step(
                    "w1",
                    "drop 'input: tcp dport 10250 reject with tcp reset'",
                    "pass",
                    # Until then, metrics-server still serves the previous samples.
                    wait="sleep 35",
                ),
            ),
            {
                "METRICS-NODE[w1]": "waiting until metrics-server has metrics for w1",
                "METRICS-POD[w1]": "waiting until metrics-server has metrics for pod probe-w1",
            },
        ),
        Fault(
            "autoscalers cannot read metrics",
            (
                Step(
                    "m1",
                    f"kc delete clusterrolebinding {_ROLE}",
                    f"kc create clusterrolebinding {_ROLE} --clusterrole={_ROLE} "
                    "--serviceaccount=kube-system:horizontal-pod-autoscaler",
                ),
            ),
            {"METRICS-AUTOSCALER": "waiting until the autoscalers scale their Deployments"},
        ),
    ),
    only=("METRICS",),
)
