"""Violations of the version skew policy, using binaries patched to report another version."""

from __future__ import annotations

from tests.helpers.e2e.breaks.control_plane import API_MANIFEST, AWAIT_API_READY
from tests.helpers.e2e.breaks.model import MASTERS, Batch, Fault, Step, expect_on_nodes

_KUBELET = "/usr/local/bin/kubelet"
# The binary is stored in a containerd snapshot, which the next container also uses.
_PROXY = """
snapshots=/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots
program=$(ls $snapshots/*/fs/usr/local/bin/kube-proxy | tail -1)
replace() {
  id=$(crictl ps -q --name '^kube-proxy$'); crictl stop -t 1 "$id"; crictl rm "$id" || true
}
"""
_AWAIT_PROXY = "soon 60 'curl -sf http://127.0.0.1:10256/healthz'"
_AWAIT_KUBELET = "soon 60 'curl -sf http://127.0.0.1:10248/healthz'"

SKEW = Batch(
    "version skew",
    (
        Fault(
            "an API server is two minor versions newer than the others",
            (
                Step(
                    "m3",
                    'says kube-apiserver "$VERSION" "$(later 2)"\n'
                    f'edit {API_MANIFEST} "$(remount kube-apiserver | head -1)" '
                    '"$(remount kube-apiserver | tail -1)"',
                    f"back {API_MANIFEST}",
                    wait=AWAIT_API_READY,
                    healed=AWAIT_API_READY,
                ),
            ),
            {
                "SKEW-APISERVERS": r"servers on m\d .* and m3 .* more than one minor version apart",
                **expect_on_nodes(
                    "SKEW-KUBECTL",
                    "{}: kubectl .* more than one minor version from .* on m3",
                    MASTERS,
                ),
                "SKEW-KCM[m3]": "kube-controller-manager .* more than one minor version older than",
                "SKEW-SCHEDULER[m3]": "kube-scheduler .* more than one minor version older than",
            },
        ),
        Fault(
            "a kubelet is newer than its API server",
            (
                Step(
                    "m1",
                    f"keep {_KUBELET}\n"
                    'says kubelet "$VERSION" "$(later 1)"\n'
                    f"mv /root/other/kubelet {_KUBELET}; systemctl restart kubelet",
                    f"back {_KUBELET}; systemctl restart kubelet",
                    wait=_AWAIT_KUBELET,
                    healed=_AWAIT_KUBELET,
                ),
            ),
            {"SKEW-KUBELET[m1]": "m1: kubelet is v.*, newer than the API server on m1"},
        ),
        Fault(
            "a kube-proxy is newer than the API servers",
            (
                Step(
                    "m2",
                    f"{_PROXY}keep $program\n"
                    'says kube-proxy "$VERSION" "$(later 1)"\n'
                    "mv /root/other/kube-proxy $program; replace",
                    f"{_PROXY}back $program; replace",
                    wait=_AWAIT_PROXY,
                    healed=_AWAIT_PROXY,
                ),
            ),
            {"SKEW-PROXY[m2]": r"m2: kube-proxy is v.*, newer than the API server on m\d"},
        ),
    ),
    only=("SKEW",),
    restart=(Step("m3", "restart_pod kube-apiserver"),),
)
