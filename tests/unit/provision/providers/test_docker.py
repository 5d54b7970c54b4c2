"""Tests the Docker provider against an in-memory fake of the Docker API."""

from __future__ import annotations

import itertools
import json
from pathlib import Path
from typing import Any, cast

import pytest
from docker.errors import APIError, DockerException, ImageNotFound, NotFound

from labtool import paths
from labtool.console import Console, Step
from labtool.errors import ProviderError
from labtool.model.plan.topology import Topology
from labtool.operations.lifecycle.migrate_nodes import current_access
from labtool.provision.host import container_exec, engine, owners
from labtool.provision.host.endpoint import EngineError
from labtool.provision.providers.docker import DockerProvider
from labtool.provision.providers.docker_access import Bind, HostAccess, Port
from labtool.provision.providers.docker_isolation import capabilities
from labtool.provision.providers.docker_labels import LABEL_ACCESS
from labtool.provision.providers.removed import Removed
from tests.helpers.plans import plan

ALL_CAPABILITIES = "CapBnd:\t000001ffffffffff\n"


class FakeDockerApi:
    """An in-memory fake of the docker.APIClient methods that the provider uses."""

    unknown_capabilities: tuple[str, ...] = ()
    error: Exception | None = None

    def __init__(self) -> None:
        self.stored_networks: list[dict[str, Any]] = []
        self.network_count = 0
        self.stored_containers: dict[str, dict[str, Any]] = {}
        self.stored_volumes: dict[str, dict[str, str]] = {}
        self.foreign_containers: dict[str, list[str]] = {}
        self.volume_users: dict[str, list[str]] = {}
        self.calls: list[str] = []
        self.commands: list[str] = []
        self.stop_timeouts: dict[str, int] = {}

    def _filtered(
        self, rows: list[dict[str, Any]], labels: str | list[str]
    ) -> list[dict[str, Any]]:
        for label in [labels] if isinstance(labels, str) else labels:
            key, _, value = label.partition("=")
            rows = [r for r in rows if key in r["Labels"] and value in {"", r["Labels"][key]}]
        return rows

    def networks(
        self, names: list[str] | None = None, filters: dict[str, str] | None = None
    ) -> list[dict[str, Any]]:
        """List networks, matching names by substring as the real daemon does."""
        rows = [n for n in self.stored_networks if any(p in n["Name"] for p in names or [""])]
        return self._filtered(rows, filters["label"]) if filters else rows

    def create_network(self, name: str, **kwargs: Any) -> dict[str, str]:
        """Create a network with a new, unique ID."""
        if self.error:
            raise self.error
        if name in {n["Name"] for n in self.stored_networks}:
            raise APIError("409", explanation=f"network with name {name} already exists")
        pools = kwargs["ipam"]["Config"]
        self.network_count += 1
        network_id = f"id-{self.network_count}"
        row = {"Id": network_id, "Name": name, "Labels": kwargs["labels"], "more": kwargs}
        self.stored_networks.append({**row, "IPAM": {"Config": pools}})
        return {"Id": network_id}

    def disconnect_container_from_network(self, name: str, network: str, *, force: bool) -> None:
        """Disconnect a container, even from a network that no longer exists."""
        assert force
        if name in self.foreign_containers.get(network, []):
            self.foreign_containers[network].remove(name)
            return
        del self.stored_containers[name]["NetworkSettings"]["Networks"][network]

    def connect_container_to_network(self, name: str, network: str, **options: Any) -> None:
        """Connect a container to the network with this ID."""
        (network_name,) = (n["Name"] for n in self.stored_networks if n["Id"] == network)
        joined = self.stored_containers[name]["NetworkSettings"]["Networks"]
        assert network_name not in joined
        joined[network_name] = {"NetworkID": network, "how": options}

    def remove_network(self, network: str) -> None:
        """Remove a network, unless a foreign container is connected to it."""
        if self.error:
            raise self.error
        if self.foreign_containers.get(network):
            raise APIError("403", explanation=f"network {network} has active endpoints")
        self.stored_networks = [n for n in self.stored_networks if n["Id"] != network]

    def containers(self, *, all: bool, filters: dict[str, str]) -> list[dict[str, Any]]:  # noqa: A002
        """List containers by label, network or volume."""
        assert all
        for kind, place in (("network", self.foreign_containers), ("volume", self.volume_users)):
            if kind in filters:
                return [{"Id": n, "Names": [f"/{n}"]} for n in place.get(filters[kind], [])]
        return self._filtered(list(self.stored_containers.values()), filters["label"])

    def create_host_config(self, **kwargs: Any) -> dict[str, Any]:
        return dict(kwargs)

    def create_endpoint_config(self, **kwargs: Any) -> dict[str, Any]:
        return dict(kwargs)

    def create_container(self, image: str, **kwargs: Any) -> dict[str, str]:
        """Create a container, validating capability names first as the real daemon does."""
        for name in kwargs["host_config"].get("cap_add", ()):
            if name in self.unknown_capabilities:
                text = f'invalid CapAdd: unknown capability: "CAP_{name}"'
                raise APIError("400", explanation=text)
        if image == "labtool/no-such-image":
            raise ImageNotFound("404", explanation="No such image")
        if self.error:
            raise self.error
        name = kwargs["name"]
        row = {"Id": name, "Labels": kwargs["labels"], "State": "created", "image": image}
        network = kwargs["host_config"]["network_mode"]
        joined = {n["Name"]: {"NetworkID": n["Id"]} for n in self.stored_networks}
        settings = {"Networks": {network: joined[network]}}
        self.stored_containers[name] = {**row, "more": kwargs, "NetworkSettings": settings}
        for mount in kwargs["host_config"]["mounts"]:
            if mount["Type"] == "volume":
                self.stored_volumes[mount["Source"]] = mount["VolumeOptions"]["Labels"]
        return {"Id": name}

    def start(self, name: str) -> None:
        """Start a container, provided that the network ID it refers to still exists."""
        (joined,) = self.stored_containers[name]["NetworkSettings"]["Networks"].values()
        if joined["NetworkID"] not in {n["Id"] for n in self.stored_networks}:
            raise NotFound("404", explanation=f"network {joined['NetworkID']} not found")
        self.calls.append(f"start {name}")
        self.stored_containers[name]["State"] = "running"

    def unpause(self, name: str) -> None:
        self.calls.append(f"unpause {name}")
        self.stored_containers[name]["State"] = "running"

    def stop(self, name: str, timeout: int) -> None:
        """Stop a container and record the timeout."""
        self.stop_timeouts[name] = timeout
        self.calls.append(f"stop {name}")
        self.stored_containers[name]["State"] = "exited"

    def remove_container(self, name: str, **_: Any) -> None:
        if name not in self.stored_containers:
            raise NotFound("404")
        del self.stored_containers[name]

    def volumes(self, filters: dict[str, str]) -> dict[str, Any]:
        """List volumes by label. Like the real daemon, return None instead of an empty list."""
        rows = [{"Name": n, "Labels": labels} for n, labels in self.stored_volumes.items()]
        return {"Volumes": self._filtered(rows, filters["label"]) or None}

    def remove_volume(self, name: str, **_: Any) -> None:
        """Remove a volume unless it is in use."""
        if self.volume_users.get(name):
            raise APIError("409", explanation="volume is in use")
        del self.stored_volumes[name]

    def run(self, container: str, argv: list[str]) -> tuple[int, bytes, bytes]:
        """Echo the arguments if the container is running. Only `false` fails."""
        if self.stored_containers[container]["State"] != "running":
            raise EngineError(409, f"Container {container} is not running")
        self.commands.append(" ".join(argv))
        return int(argv == ["false"]), " ".join(argv).encode(), b"\xff"


class FakeClient:
    """A fake docker.DockerClient."""

    def __init__(self) -> None:
        self.api = FakeDockerApi()

    def ping(self) -> bool:
        return True


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> FakeClient:
    """The fake client that every provider gets, on a host with all capabilities."""
    fake_client = FakeClient()
    monkeypatch.setattr(engine, "client", lambda: fake_client)
    monkeypatch.setattr(container_exec, "run", fake_client.api.run)
    give_capabilities(monkeypatch, ALL_CAPABILITIES)
    return fake_client


def give_capabilities(monkeypatch: pytest.MonkeyPatch, status: str) -> None:
    """Make /proc/self/status return this text."""
    real = Path.read_text

    def read(self: Path, *args: Any, **kwargs: Any) -> str:
        return status if str(self) == "/proc/self/status" else real(self, *args, **kwargs)

    monkeypatch.setattr(Path, "read_text", read)


@pytest.fixture
def fake(client: FakeClient) -> FakeDockerApi:
    """The fake Docker API."""
    return client.api


@pytest.fixture
def provider(client: FakeClient) -> DockerProvider:
    """A provider that uses the fake Docker API."""
    return DockerProvider()


def ensure(provider: DockerProvider, planned: Topology, image: str = "image") -> list[str]:
    """Create and start the lab's nodes, as if `prepare` had selected this image."""
    provider.connect(planned)
    provider._image = image
    return provider.ensure(planned, cast("Step", None))


def test_linux_capabilities_are_parsed_from_bounding_set() -> None:
    assert len(capabilities(ALL_CAPABILITIES)) == 41
    assert capabilities("CapBnd:\t0000000000000003\n") == ("CHOWN", "DAC_OVERRIDE")
    assert "SYS_ADMIN" in capabilities("CapBnd:\t0000000000200000\n")
    assert capabilities("Name:\tsh\n") == ()


def test_docker_provider_creates_all_nodes_and_is_idempotent(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    planned = plan("3-master-1-worker")
    assert set(provider.states(planned).values()) == {"missing"}
    started = ensure(provider, planned)
    assert sorted(started) == sorted(n.machine for n in planned.nodes)
    assert set(provider.states(planned).values()) == {"running"}
    assert ensure(provider, planned, "") == []
    assert len(fake.stored_networks) == 1


def test_docker_network_label_stores_whole_topology(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """The label lets labtool find a lab whose state directory is lost."""
    planned = plan("3-master-1-worker")
    ensure(provider, planned)
    assert provider.labs() == [planned]
    (network,) = fake.stored_networks
    assert json.loads(network["Labels"]["labtool.topology"])["name"] == planned.name
    assert network["IPAM"]["Config"] == [
        {
            "Subnet": planned.subnet,
            "Gateway": planned.gateway,
            "IPRange": None,
            "AuxiliaryAddresses": None,
        }
    ]
    assert provider.used_subnets() == (planned.subnet,)


def test_lab_whose_name_is_prefix_of_another_has_separate_network(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """Docker's name filter matches substrings, so `3-master` also matches `3-master-1-worker`."""
    for topology in ("3-master-1-worker", "3-master"):
        ensure(provider, plan(topology))
    assert [n["Name"] for n in fake.stored_networks] == ["3-master-1-worker", "3-master"]
    assert [t.name for t in provider.labs()] == ["3-master", "3-master-1-worker"]
    provider.delete("3-master")
    assert [t.name for t in provider.labs()] == ["3-master-1-worker"]
    assert len(fake.stored_containers) == 5


def test_node_containers_have_static_addresses_hostnames_and_volumes(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """A restarted node must be the same node, and `delete` must find all of its volumes."""
    planned = plan("3-master-1-worker")
    ensure(provider, planned)
    for node in planned.nodes:
        arguments = fake.stored_containers[node.machine]["more"]
        (network,) = arguments["networking_config"]["EndpointsConfig"].items()
        assert network[0] == planned.name
        assert network[1]["ipv4_address"] == node.address
        assert arguments["hostname"] == node.name
        assert arguments["stop_signal"] == "SIGRTMIN+3"
        assert arguments["host_config"]["restart_policy"] == {"Name": "unless-stopped"}
        targets = {m["Target"] for m in arguments["host_config"]["mounts"]}
        assert ("/var/lib/etcd" in targets) is (node.role.value == "master")
        assert ("/var/lib/containerd" in targets) is (node.role.value != "load_balancer")
    assert len(fake.stored_volumes) == 3 * 3 + 2 + 1


def test_kubernetes_nodes_share_a_volume_that_is_removed_only_with_the_lab(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    lab = plan("3-master-1-worker")
    volume = f"{lab.name}.shared-storage"
    ensure(provider, lab)
    users = {
        name
        for name, container in fake.stored_containers.items()
        if volume in {mount["Source"] for mount in container["more"]["host_config"]["mounts"]}
    }
    assert users == {node.machine for node in lab.cluster_nodes}
    for node in lab.nodes:
        provider.remove(lab, node)
    assert list(fake.stored_volumes) == [volume]
    assert len(provider.removed(lab).without_volumes) == len(lab.nodes)
    provider.delete(lab.name)
    assert not fake.stored_volumes


@pytest.mark.parametrize(
    ("topology", "factor"), [("1-master-1-worker", 1), ("1-master-19-worker", 9)]
)
def test_control_plane_cpu_shares_scale_with_worker_count(
    provider: DockerProvider, fake: FakeDockerApi, topology: str, factor: int
) -> None:
    """When the cores are oversubscribed, it gets the weight of half of the workers."""
    planned = plan(topology)
    ensure(provider, planned)
    weights = {
        node.name: fake.stored_containers[node.machine]["more"]["host_config"]["cpu_shares"]
        for node in planned.nodes
    }
    assert (weights.pop("m1"), set(weights.values())) == (factor * 1024, {1024})


@pytest.mark.parametrize(
    ("family", "subnets"),
    [
        ("ipv4", ["172.30.0.0/24"]),
        ("dual", ["172.30.0.0/24", "fd00:172:30::/64"]),
        ("ipv6", ["fd00:172:30::/64"]),
    ],
)
def test_network_and_containers_use_the_labs_ip_families(
    provider: DockerProvider, fake: FakeDockerApi, family: str, subnets: list[str]
) -> None:
    """With IPv6, a sysctl also enables it on all of a node's interfaces."""
    planned = plan("1-node", network={"family": family})
    ensure(provider, planned)
    (network,) = fake.stored_networks
    assert [pool["Subnet"] for pool in network["IPAM"]["Config"]] == subnets
    assert network["more"]["enable_ipv6"] is (family != "ipv4")
    arguments = fake.stored_containers["1-node-m1"]["more"]
    (endpoint,) = arguments["networking_config"]["EndpointsConfig"].values()
    assert endpoint["ipv4_address"] == (None if family == "ipv6" else "172.30.0.11")
    assert endpoint["ipv6_address"] == (None if family == "ipv4" else "fd00:172:30::11")
    sysctls = None if family == "ipv4" else {"net.ipv6.conf.all.disable_ipv6": "0"}
    assert arguments["host_config"]["sysctls"] == sysctls


def test_only_etcd_members_get_an_etcd_volume(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    planned = plan("1-master-1-etcd")
    ensure(provider, planned)
    targets = {
        node.name: {
            m["Target"]
            for m in fake.stored_containers[node.machine]["more"]["host_config"]["mounts"]
        }
        for node in planned.nodes
    }
    on_master = {"/var/lib/kubelet", "/var/lib/containerd", "/var/lib/local-path-shared"}
    assert targets == {"e1": {"/var/lib/etcd"}, "m1": on_master}


def test_docker_lab_publishes_only_the_api_port_and_only_on_loopback(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """Only the load balancer or the single control-plane node publishes it."""
    for topology, container in (("3-master", "3-master-lb1"), ("1-node", "1-node-m1")):
        ensure(provider, plan(topology))
        published = {
            name: c["more"]["host_config"]["port_bindings"]
            for name, c in fake.stored_containers.items()
            if name.startswith(topology) and c["more"]["host_config"]["port_bindings"]
        }
        assert published == {container: {"6443/tcp": [("127.0.0.1", 6443)]}}


@pytest.mark.parametrize("labelled", [True, False], ids=["this release", "earlier release"])
def test_docker_provider_reports_ports_and_mounts_of_existing_containers(
    provider: DockerProvider, fake: FakeDockerApi, *, labelled: bool
) -> None:
    ensure(provider, plan("1-master-1-worker", ports="8080:80/udp", mounts="/etc:/mnt/a:ro"))
    for container in () if labelled else fake.stored_containers.values():
        del container["Labels"][LABEL_ACCESS]
    mounts = frozenset({Bind("/etc", "/mnt/a", read_only=True)})
    assert current_access(plan("1-master-1-worker"), provider) == {
        "m1": HostAccess(frozenset(), mounts),
        "w1": HostAccess(frozenset({Port(8080, "udp", 80)}), mounts),
    }


def test_order_of_ports_and_mounts_does_not_make_a_container_outdated() -> None:
    first = plan("1-node", ports="80,443", mounts="/etc:/a,/etc:/b")
    second = plan("1-node", ports="443,80", mounts="/etc:/b,/etc:/a")
    label = HostAccess.planned(first, first.nodes[0]).as_label()
    assert HostAccess.read(label) == HostAccess.planned(second, second.nodes[0])


def test_two_load_balancers_reserve_virtual_ip_and_publish_no_ports(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    ensure(provider, plan("3-master", lb=2))
    (network,) = fake.stored_networks
    (pool,) = network["IPAM"]["Config"]
    assert pool["AuxiliaryAddresses"] == {"virtual": "172.30.0.5"}
    for container in fake.stored_containers.values():
        assert not container["more"]["host_config"]["port_bindings"]


def test_docker_provider_completes_partly_running_lab(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """Missing nodes are created, stopped ones are started and running ones are left unchanged."""
    planned = plan("3-master")
    ensure(provider, planned)
    fake.calls.clear()
    fake.remove_container("3-master-m2")
    fake.stored_containers["3-master-m3"]["State"] = "exited"
    fake.stored_containers["3-master-lb1"]["State"] = "paused"
    started = ensure(provider, planned, "newer")
    assert sorted(started) == ["3-master-lb1", "3-master-m2", "3-master-m3"]
    assert sorted(fake.calls) == [
        "start 3-master-m2",
        "start 3-master-m3",
        "unpause 3-master-lb1",
    ]
    assert fake.stored_containers["3-master-m1"]["image"] == "image"
    assert fake.stored_containers["3-master-m2"]["image"] == "newer"


def test_docker_provider_reports_missing_containers_network_and_volumes(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """A lab of which only volumes remain is still listed by name."""
    planned = plan("3-master")
    ensure(provider, planned)
    assert not provider.removed(planned)
    fake.remove_container("3-master-m2")
    assert provider.removed(planned) == Removed(("m2",))
    fake.remove_volume("3-master-m2-etcd")
    fake.stored_networks.clear()
    assert provider.removed(planned) == Removed(("m2",), network=True, etcd_data=("m2",))
    for kind in ("kubelet", "containerd"):
        fake.remove_volume(f"3-master-m2-{kind}")
    assert provider.removed(planned).without_volumes == ("m2",)
    fake.stored_containers.clear()
    assert (provider.labs(), provider.names()) == ([], ["3-master"])


def test_nodes_keep_addresses_and_aliases_in_recreated_network(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    planned = plan("3-master")
    ensure(provider, planned)
    provider.stop(planned, planned.nodes)
    fake.stored_networks.clear()
    with pytest.raises(ProviderError, match="network id-1 not found"):
        provider.start(planned, planned.nodes)
    for _ in range(2):
        provider.prepare(planned, Console(quiet=True))
    provider.start(planned, planned.nodes)
    joined = fake.stored_containers["3-master-m2"]["NetworkSettings"]["Networks"]["3-master"]
    assert joined["how"]["ipv4_address"] == planned.node("m2").address
    assert joined["how"]["aliases"] == ["m2", "3-master-m2"]


def test_docker_lab_stop_uses_short_timeout_only_for_dedicated_etcd_nodes(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """An etcd leader waits for a successor, but there is none when all members stop."""
    planned = plan("1-master-3-etcd")
    ensure(provider, planned)
    provider.stop(planned, planned.nodes)
    assert {n.name: fake.stop_timeouts[n.machine] for n in planned.nodes} == {
        "e1": 2,
        "e2": 2,
        "e3": 2,
        "m1": 20,
    }


def test_docker_lab_stop_skips_stopped_nodes_and_start_restarts_them(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    planned = plan("1-node")
    ensure(provider, planned)
    provider.stop(planned, planned.nodes)
    fake.calls.clear()
    provider.stop(planned, planned.nodes)
    assert fake.calls == []
    provider.start(planned, planned.nodes)
    assert set(provider.states(planned).values()) == {"running"}


def test_docker_lab_delete_removes_whole_lab_and_keeps_other_labs(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """Deletion also works on a partly removed lab, and can be repeated."""
    ensure(provider, plan("3-master"))
    ensure(provider, plan("1-node"))
    fake.remove_container("3-master-m1")
    provider.delete("3-master")
    remaining = [*fake.stored_containers, *fake.stored_volumes]
    assert all(name.startswith(("1-node-", "1-node.")) for name in remaining)
    assert [n["Name"] for n in fake.stored_networks] == ["1-node"]
    assert provider.delete("3-master") == []


def test_docker_lab_delete_retries_if_daemon_misses_exit_event(
    provider: DockerProvider, fake: FakeDockerApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This happens on a busy host. On a retry, the daemon finds that the container has exited."""
    ensure(provider, plan("1-node"))
    missed = ["tried to kill container, but did not receive an exit event"] * 2
    remove = fake.remove_container

    def flaky_remove(name: str, **kwargs: Any) -> None:
        if missed:
            raise APIError(f"cannot remove - {missed.pop()}")
        remove(name, **kwargs)

    monkeypatch.setattr(fake, "remove_container", flaky_remove)
    provider.delete("1-node")
    assert not fake.stored_containers


def test_single_node_container_is_removed_and_recreated_without_affecting_others(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """The node's volumes are also removed, and a stopped node stays stopped."""
    lab = plan("3-master")
    ensure(provider, lab)
    fake.stored_containers["3-master-m1"]["State"] = "exited"
    provider.remove(lab, lab.node("m2"))
    assert not [n for n in (*fake.stored_containers, *fake.stored_volumes) if "m2" in n]
    provider.remove(lab, lab.node("m2"))
    started = provider.ensure(lab, cast("Step", None), [lab.node("m2")])
    assert started == ["3-master-m2"]
    assert provider.states(lab) == {n.name: "running" for n in lab.nodes} | {"m1": "exited"}


def test_node_containers_are_never_privileged(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """This holds even on a host that has every capability."""
    ensure(provider, plan("1-node"))
    config = fake.stored_containers["1-node-m1"]["more"]["host_config"]
    assert "privileged" not in config
    assert {"SYS_ADMIN", "SYS_RAWIO"} & set(config["cap_add"]) == {"SYS_ADMIN"}
    assert config["MaskedPaths"] == config["ReadonlyPaths"] == []


def test_nodes_get_only_capabilities_that_host_and_daemon_support(
    provider: DockerProvider, fake: FakeDockerApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`--privileged` fails on such a host, and an older daemon does not know every name."""
    give_capabilities(monkeypatch, "CapBnd:\t000001fffeffffff\n")
    fake.unknown_capabilities = ("BPF", "PERFMON")
    ensure(provider, plan("1-node"))
    config = fake.stored_containers["1-node-m1"]["more"]["host_config"]
    assert "privileged" not in config
    assert len(config["cap_add"]) == 29
    assert not {"SYS_RESOURCE", "BPF", "PERFMON"} & set(config["cap_add"])


def test_docker_exec_returns_code_and_output_and_fails_on_stopped_node(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    planned = plan("1-node")
    (m1,) = planned.nodes
    ensure(provider, planned)
    assert provider.execute(planned, m1, ["false"]).code == 1
    assert provider.execute(planned, m1, ["echo", "a"]).output == "echo a\ufffd"
    fake.stored_containers["1-node-m1"]["State"] = "exited"
    with pytest.raises(ProviderError, match="1-node-m1: Container 1-node-m1 is not running"):
        provider.execute(planned, m1, ["true"])


@pytest.mark.parametrize(
    ("error", "message", "next_step"),
    [
        (
            APIError("500", explanation="no space left"),
            "create node container 1-node-m1",
            "run the command again",
        ),
        (ImageNotFound("404", explanation="gone"), "image some not found", "artifacts build"),
    ],
)
def test_container_creation_error_includes_next_step(
    error: Exception,
    message: str,
    next_step: str,
    provider: DockerProvider,
    fake: FakeDockerApi,
) -> None:
    provider.reserve(plan("1-node"))
    fake.error = error
    with pytest.raises(ProviderError) as caught:
        ensure(provider, plan("1-node"), "some")
    assert message in caught.value.what
    assert next_step in caught.value.next_step


def test_reserving_a_lab_fails_if_its_docker_network_already_exists(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """If two users run the same command at once, the second must not take over the first's lab."""
    provider.reserve(plan("1-node"))
    with pytest.raises(ProviderError, match=r"failed to create network 1-node") as caught:
        provider.reserve(plan("1-node"))
    assert "already exists" in caught.value.cause
    assert len(fake.stored_networks) == 1


def test_rejected_subnet_error_names_cidr_and_setting(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    fake.error = APIError("403", explanation="Pool overlaps with other one on this address space")
    with pytest.raises(ProviderError, match=r"1-node \(172\.30\.0\.0/24\)") as caught:
        ensure(provider, plan("1-node"))
    assert "Pool overlaps" in caught.value.cause
    assert "network.nodes" in caught.value.next_step


def test_docker_lab_delete_disconnects_foreign_containers_from_network(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """Docker cannot remove a network that is in use, so deletion would otherwise always fail."""
    ensure(provider, plan("1-node"))
    fake.foreign_containers["id-1"] = ["client", "database"]
    warnings = provider.delete("1-node")
    assert [line.split(":")[0] for line in warnings] == [
        "container client is not a node of lab 1-node",
        "container database is not a node of lab 1-node",
    ]
    assert not fake.stored_networks
    assert provider.delete("1-node") == []


def test_docker_lab_delete_names_foreign_container_that_uses_a_volume(
    provider: DockerProvider, fake: FakeDockerApi
) -> None:
    """The container may be a running backup. Everything else of the lab is removed."""
    ensure(provider, plan("1-node"))
    fake.volume_users["1-node-m1-etcd"] = ["backup"]
    with pytest.raises(ProviderError, match=r"1-node-m1-etcd is in use by .*: backup") as caught:
        provider.delete("1-node")
    assert "docker rm backup" in caught.value.next_step
    assert not fake.stored_networks
    assert set(fake.stored_volumes) == {"1-node-m1-etcd"}
    fake.volume_users.clear()
    provider.delete("1-node")
    assert not fake.stored_volumes


@pytest.mark.parametrize(
    ("labels", "has_state_dir", "is_mine"),
    [
        ({"owner": "me", "folder": "here"}, True, True),
        ({"owner": "me", "folder": "here"}, False, True),  # the state directory was lost
        ({"owner": "bob@desk", "folder": "/home/bob/labs/1-node"}, True, False),
        ({"owner": "bob@desk", "folder": "here"}, False, False),  # created from another host
        ({"owner": "me", "folder": "/"}, False, False),  # created with another LABTOOL_HOME
        # that LABTOOL_HOME no longer exists
        ({"owner": "me", "folder": "/no such folder"}, False, True),
        ({}, True, True),  # older versions wrote no owner labels
        ({}, False, False),
    ],
)
def test_lab_ownership_is_determined_by_docker_labels_and_state_directory(
    labels: dict[str, str],
    has_state_dir: bool,  # noqa: FBT001 - test parameter
    is_mine: bool,  # noqa: FBT001 - test parameter
    provider: DockerProvider,
    fake: FakeDockerApi,
) -> None:
    lab = plan("1-node")
    provider.reserve(lab)
    network_labels = fake.stored_networks[0]["Labels"]
    assert network_labels.pop("labtool.owner") == owners.current_user()
    assert network_labels.pop("labtool.folder") == str(paths.lab_dir("1-node"))
    placeholders = {"me": owners.current_user(), "here": str(paths.lab_dir("1-node"))}
    network_labels |= {
        f"labtool.{key}": placeholders.get(value, value) for key, value in labels.items()
    }
    if has_state_dir:
        paths.private_dir(paths.lab_dir("1-node"))
    assert provider.names() == [t.name for t in provider.labs()] == ["1-node"] * is_mine
    assert [t for _, t in provider.other_users_labs().values()] == [lab] * (not is_mine)


def test_docker_provider_attempts_all_nodes_before_raising_first_error(
    provider: DockerProvider, fake: FakeDockerApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    planned, count = plan("3-master"), itertools.count()

    def start(name: str) -> None:
        if next(count) == 0:
            raise APIError("500", explanation="driver failed programming external connectivity")

    monkeypatch.setattr(fake, "start", start)
    with pytest.raises(ProviderError, match="driver failed") as caught:
        ensure(provider, planned)
    assert next(count) == 4
    assert caught.value.next_step == "labtool doctor"


def test_unreachable_daemon_error_names_socket_and_suggests_doctor(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def failing_client() -> None:
        raise DockerException("connection refused")

    monkeypatch.setattr(engine, "client", failing_client)
    monkeypatch.setattr(engine, "ping", lambda: (engine.PingResult.DENIED, "Permission denied"))
    with pytest.raises(ProviderError) as caught:
        DockerProvider()
    assert "unix:///var/run/docker.sock: permission denied" in caught.value.what
    assert caught.value.next_step == "labtool doctor"
