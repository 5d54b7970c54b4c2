"""Tests which pods a restart of the system workloads replaces at once."""

import pytest

from labtool.clients.kube import restart_workloads
from tests.fakes.kube_api import StoredApi


def metadata(name, restarted_at, **fields):
    annotations = {"kubectl.kubernetes.io/restartedAt": restarted_at}
    return {"name": name, "namespace": "kube-system", "annotations": annotations, **fields}


def pod(name, restarted_at, owner="proxy", **fields):
    owners = [{"uid": owner, "controller": True}]
    return {"metadata": metadata(name, restarted_at, ownerReferences=owners, **fields)}


@pytest.mark.parametrize(
    ("observed", "restarted_at", "deleted"),
    [(2, "now", ["old-1", "old-2"]), (1, "now", []), (2, "earlier", [])],
)
def test_outdated_kube_proxy_pods_are_deleted_once_the_controller_has_seen_the_restart(
    three_masters, observed, restarted_at, deleted
):
    daemon_set = {
        "metadata": metadata("kube-proxy", "", uid="proxy", generation=2),
        "spec": {"template": {"metadata": metadata("", restarted_at)}},
        "status": {"observedGeneration": observed},
    }
    pods = [
        pod("old-1", "earlier"),
        pod("old-2", "earlier"),
        pod("new", "now"),
        pod("terminating", "earlier", deletionTimestamp="now"),
        pod("coredns", "earlier", owner="other"),
    ]
    server = StoredApi(daemonsets=[daemon_set], pods=pods)
    restart_workloads._delete_outdated_daemons(three_masters, server.client(), "now")
    assert [name for _, name, _ in server.writes] == deleted
