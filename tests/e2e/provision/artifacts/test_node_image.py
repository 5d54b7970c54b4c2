"""Boots two nodes from the real node image, and tests its content and shared images."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator

import pytest

from labtool.console import Console
from labtool.model.plan import planning
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.model.state import lab
from labtool.provision.artifacts.binaries.parts import node_files
from labtool.provision.artifacts.container_images.images import images
from labtool.provision.host import host_facts
from labtool.provision.providers.docker import DockerProvider
from tests.helpers import pace

pytestmark = [pytest.mark.e2e, pytest.mark.images, pytest.mark.feature("debian-12")]

VERSIONS = RELEASES[DEFAULT]
AGNHOST = f"registry.k8s.io/e2e-test-images/agnhost:{VERSIONS.agnhost}"
UNITS = "systemctl list-units --plain --no-legend --state=active"


class BareNode:
    """A node that runs the bare image, with no Ansible role applied."""

    def __init__(self, provider: DockerProvider, topology: Topology, node: Node) -> None:
        self._provider = provider
        self._topology = topology
        self._node = node

    def run(self, command: str) -> str:
        """Run a shell command and return its stdout."""
        # Discard stderr, where the runtime warns about cgroup v1.
        argv = ["sh", "-c", f"({command}) 2>/dev/null"]
        return self._provider.execute(self._topology, self._node, argv).output.strip()

    def boot(self) -> None:
        """Wait until systemd is up, and start containerd."""
        deadline = time.monotonic() + pace.scaled(30)
        while self.run("systemctl is-system-running") != "running":
            assert time.monotonic() < deadline, self.run("systemctl --failed")
            time.sleep(0.1)
        self.run("systemctl start containerd")

    def restart(self) -> None:
        """Stop and start the node."""
        self._provider.stop(self._topology, [self._node])
        self._provider.start(self._topology, [self._node])
        self.boot()


@pytest.fixture(scope="module")
def bare_nodes() -> Iterator[list[BareNode]]:
    """Two nodes with containerd running."""
    provider = DockerProvider()
    spec = lab_yaml.build({"topology": "1-master-1-worker", "name": f"t-{uuid.uuid4().hex[:6]}"})
    with lab.planning_lock():  # other tests may plan labs while this image builds
        planned = planning.plan(
            spec,
            host_facts.gather(),
            used_subnets=provider.used_subnets(),
            api_port=host_facts.free_port(),
        )
        provider.reserve(planned)
    console = Console(quiet=True)
    try:
        provider.prepare(planned, console)
        with console.step("Machines") as step:
            provider.ensure(planned, step)
        booted = [BareNode(provider, planned, node) for node in planned.nodes]
        for bare_node in booted:
            bare_node.boot()
        yield booted
    finally:
        provider.delete(planned.name)


def test_node_has_all_images_preloaded_under_all_their_names(bare_nodes: list[BareNode]) -> None:
    names = {name for image in images(VERSIONS) for name in image.names}
    for node in bare_nodes:
        assert names <= set(node.run("ctr -n k8s.io images ls -q").split())
        assert names <= set(node.run("ctr -n k8s.io images check | cut -d' ' -f1").split())


def test_nodes_share_images_without_seeing_each_others_writes(bare_nodes: list[BareNode]) -> None:
    change = f"ctr -n k8s.io run --rm {AGNHOST} a /bin/sh -c 'rm /agnhost; touch /mine; ls /mine'"
    check = f"ctr -n k8s.io run --rm {AGNHOST} b /bin/sh -c 'ls /agnhost /mine'"
    first, second = bare_nodes
    assert first.run(change) == "/mine"
    assert second.run(check) == "/agnhost"
    assert first.run(check) == "/agnhost"
    for node in bare_nodes:
        assert int(node.run("du -sk /var/lib/containerd | cut -f1")) < 20_000


def test_node_adds_image_aliases_for_names_from_earlier_releases(
    bare_nodes: list[BareNode],
) -> None:
    """Pods of an older lab or save use the old names. A name without a match is logged."""
    node = bare_nodes[0]
    names = "registry.k8s.io/pause:3.1\nlost.test/image:1\n"
    node.run(f"mkdir -p /var/lib/labtool; printf '{names}' >/var/lib/labtool/image-names")
    node.run("systemctl start labtool-earlier-images")
    present = node.run("ctr -n k8s.io images ls -q").split()
    assert "registry.k8s.io/pause:3.1" in present
    assert "lost.test/image:1" not in present
    assert "lost.test/image:1" in node.run("journalctl -o cat -u labtool-earlier-images")


def test_node_binaries_are_statically_linked(bare_nodes: list[BareNode]) -> None:
    """The same binaries go to SSH hosts, whose libc may be older than the build host's."""
    files = [f"/{file.path}" for file in node_files(VERSIONS)]
    output = bare_nodes[0].run(f"for file in {' '.join(files)}; do ldd $file 2>&1; done")
    kinds = [line.strip() for line in output.splitlines()]
    assert len(kinds) == len(files)
    assert set(kinds) <= {"not a dynamic executable", "statically linked"}


def test_node_runs_no_unexpected_services_timers_or_listeners(bare_nodes: list[BareNode]) -> None:
    for node in bare_nodes:
        services = node.run(f"{UNITS} --type=service | cut -d' ' -f1").split()
        assert {s for s in services if not s.startswith("systemd-")} == {
            "containerd.service",
            "dbus.service",
            "labtool-images.service",
        }
        timers = node.run(f"{UNITS} --type=timer | cut -d' ' -f1").split()
        assert set(timers) <= {"systemd-tmpfiles-clean.timer"}
        # Docker's embedded resolver listens on 127.0.0.11, with no process in the node.
        sockets = node.run("ss -Hltnp").splitlines()
        others = [s for s in sockets if "127.0.0.11:" not in s and "containerd" not in s]
        assert [s.split()[3] for s in others] == ["*:22"]  # ssh.socket


def test_nodes_have_unique_machine_ids(bare_nodes: list[BareNode]) -> None:
    ids = {node.run("cat /etc/machine-id") for node in bare_nodes}
    assert len(ids) == 2
    assert "" not in ids


def test_restarted_node_keeps_machine_id_and_images(bare_nodes: list[BareNode]) -> None:
    node = bare_nodes[0]
    before = node.run("cat /etc/machine-id")
    node.restart()
    assert node.run("cat /etc/machine-id") == before
    assert node.run(f"ctr -n k8s.io run --rm {AGNHOST} c /agnhost --version")
