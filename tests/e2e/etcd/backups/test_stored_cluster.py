"""Finding the Kubernetes cluster in a real etcd member."""

import pytest

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.clients.etcd.credentials import LoginState
from labtool.clients.etcd.target import of_endpoints
from labtool.etcd.backups import stored_cluster
from labtool.etcd.drill.injectors import local
from labtool.provision.host.host_facts import free_port
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.harness import until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("scheduled-backup"),
    pytest.mark.side_queue,
]
UID = "0b1f6c1e-58c5-4d0c-9d55-6f0f3c1a7e21"


@pytest.fixture(params=["JSON", "gRPC"])
def client(request, tmp_path):
    with local.cluster(etcd_releases.binary("3.7"), tmp_path / "real", 1) as cluster:
        target = of_endpoints(cluster.target.urls, cluster.tls, LoginState())
        if request.param == "gRPC":
            (member,) = cluster.members
            member.kill()
            member.flags += (f"--listen-client-http-urls=https://127.0.0.1:{free_port()}",)
            member.start()
            until(lambda: inspect_cluster(target).with_quorum, 30, "etcd is ready")
        with target.client(target.urls[0]) as client:
            yield client


@pytest.mark.parametrize("prefix", ["/registry", "/clusters/a", ""], ids=["default", "own", "root"])
def test_cluster_is_found_below_any_prefix(client, prefix):
    assert stored_cluster.find(client) is None
    for key in ("/a-flag", "/calico/ipam/v2/host", "/calico/resources/v3", "/vault/core/keyring"):
        client.put(key, "another application")
    assert stored_cluster.find(client) is None

    client.put(f"{prefix}/apiregistration.k8s.io/apiservices/v1.", "{}")
    client.put(f"{prefix}/namespaces/kube-system", f"kube-system {UID}")
    for address in ("10.0.0.1", "10.0.0.2"):
        client.put(f"{prefix}/masterleases/{address}", "lease")
    assert stored_cluster.find(client) == stored_cluster.StoredCluster(UID.encode(), 2)
