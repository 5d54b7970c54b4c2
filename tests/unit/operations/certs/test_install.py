"""Tests installing certificates on one node and restarting its components."""

from __future__ import annotations

from typing import Any, cast

import pytest

from labtool.errors import WaitTimeoutError
from labtool.model.pki import Store
from labtool.model.plan.topology import Topology
from labtool.operations.certs import install
from labtool.operations.certs.inspection import NodeCerts
from labtool.operations.certs.install import InstallStep
from labtool.operations.restart.pods_and_units import Restart
from labtool.provision.providers import Provider

PROVIDER = cast("Provider", None)


def test_kubelet_connection_wait_uses_api_server_proxy_and_reports_failure(
    planned: Topology, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This request absorbs the failure that would otherwise hit the user's next `kubectl logs`."""
    urls, response = [], {"status": 200}

    def ask(*args: Any) -> dict[str, Any]:
        urls.append(args[3]["reach"]["url"])
        return {"reach": response}

    monkeypatch.setattr(install, "run_probe_jobs", ask)
    step = InstallStep(PROVIDER, planned, store, "certs", wait_for_ready=True)
    install.wait_for_kubelet_connection(step, planned.node("m1"))
    assert urls == ["https://172.30.0.11:6443/api/v1/nodes/m1/proxy/healthz"]
    response |= {"status": 503, "body": "dial tcp: refused"}
    with pytest.raises(WaitTimeoutError, match="m1 cannot reach its kubelet") as failed:
        install.wait_for_kubelet_connection(step, planned.node("m1"))
    assert failed.value.cause == "dial tcp: refused"


def test_cert_install_restarts_only_components_with_changed_files(
    planned: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """During creation, an absent component is still starting and must not be restarted."""
    observed = {
        "m1": NodeCerts("m1", absent=("kube-apiserver",)),
        "m3": NodeCerts("m3", stale={"kube-scheduler": ("/x",)}),
    }
    restarted = []
    monkeypatch.setattr(
        install, "inspect_node", lambda *a: observed.get(a[3].name, NodeCerts(a[3].name))
    )
    monkeypatch.setattr(
        Restart,
        "components",
        lambda self, names, _: restarted.extend((self.node.name, n) for n in names),
    )
    install.restart_stale(planned, PROVIDER, lambda _: None, wait_for_ready=False)
    assert restarted == [("m3", "kube-scheduler")]
