"""Finding the Kubernetes cluster in a real etcd member."""

import pytest

from labtool.etcd.backups import stored_cluster
from labtool.etcd.drill.injectors import local
from labtool.provision.host.host_facts import free_port
from tests.helpers.e2e import etcd_releases

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("scheduled-backup"),
    pytest.mark.side_queue,
]
UID = "0b1f6c1e-58c5-4d0c-9d55-6f0f3c1a7e21"


@pytest.mark.parametrize(
    ("prefix", "only_grpc"), [("/registry", False), ("/clusters/a", True), ("", False)]
)
def test_cluster_is_found_below_any_prefix(tmp_path, prefix, only_grpc):
    flags = [f"--listen-client-http-urls=https://127.0.0.1:{free_port()}"] if only_grpc else []
    with (
        local.cluster(etcd_releases.binary("3.7"), tmp_path / "real", 1, flags) as cluster,
        cluster.target.client(cluster.target.urls[0]) as client,
    ):
        assert stored_cluster.find(client) is None
        client.put("/vault/core/keyring", "another application")
        assert stored_cluster.find(client) is None

        client.put(f"{prefix}/apiregistration.k8s.io/apiservices/v1.", "{}")
        client.put(f"{prefix}/namespaces/kube-system", f"kube-system {UID}")
        for address in ("10.0.0.1", "10.0.0.2"):
            client.put(f"{prefix}/masterleases/{address}", "lease")
        assert stored_cluster.find(client) == stored_cluster.StoredCluster(UID.encode(), 2)
