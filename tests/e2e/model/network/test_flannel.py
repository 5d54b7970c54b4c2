"""Tests that Flannel installs its CNI configuration even if its start is interrupted."""

from __future__ import annotations

import pytest

from tests.helpers.e2e.harness import Labs, until

pytestmark = [pytest.mark.e2e, pytest.mark.cni, pytest.mark.feature("flannel")]

CONFIGURATION = "/etc/cni/net.d/10-flannel.conflist"
# While this rule exists, flanneld cannot reach the API server, so its postStart hook keeps waiting.
BLOCK_API = "OUTPUT -p tcp --dport 6443 --syn -j DROP"
HOOK_RUNS = "pgrep -f 'unti[l] .* /run/flannel/subnet.env' || true"


def test_node_becomes_ready_if_the_kubelet_restarts_during_the_post_start_hook(labs: Labs) -> None:
    """`node add` and `node replace` restart a new control-plane node's kubelet at that time."""
    lab = labs.create("1-node", "hook")
    lab.script(
        "m1", f"iptables -I {BLOCK_API}; rm /run/flannel/subnet.env {CONFIGURATION}; pkill flanneld"
    )
    until(lambda: lab.script("m1", HOOK_RUNS), 60, "the postStart hook runs")
    lab.script("m1", "systemctl restart kubelet")
    until(lambda: not lab.script("m1", HOOK_RUNS), 20, "the postStart hook is interrupted")
    lab.script("m1", f"iptables -D {BLOCK_API}")
    until(lambda: lab.script("m1", "ls /etc/cni/net.d"), 90, "the CNI configuration is installed")
    lab.run_pod("client")
    assert lab.ready_nodes() == {"m1"}
    lab.delete()
