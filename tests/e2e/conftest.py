"""Shared lab fixtures. A lab is repaired if a test breaks it, and deleted after its last test."""

from __future__ import annotations

import tarfile
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from labtool import paths
from labtool.errors import LabtoolError
from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.cni.calico import CALICO
from labtool.operations.etcd import executables
from labtool.operations.etcd.executables import Binaries
from labtool.provision.artifacts import binary_path
from labtool.provision.artifacts.container_images.imported_images import ImportedImage, for_lab
from tests.helpers.e2e import harness, kubeadm
from tests.helpers.e2e.harness import (
    RELEASE,
    RETRIED_CHECKS,
    CommandLine,
    Lab,
    Labs,
    assert_no_trace,
    docker_cli,
    execute,
)
from tests.helpers.e2e.headlamp import headlamp_image
from tests.plugins import recording
from tests.plugins.shared_labs import SHARED_LABS, lab_prefix, shared_labs_of

# Environment variables that a user might have set, and that must not affect labtool.
HOSTILE_ENV = {
    "http_proxy": "http://127.0.0.1:9",
    "https_proxy": "http://127.0.0.1:9",
    "HTTP_PROXY": "http://127.0.0.1:9",
    "HTTPS_PROXY": "http://127.0.0.1:9",
    "LC_ALL": "xx_XX.UTF-8",
    "LANG": "xx_XX",
    "ANSIBLE_STDOUT_CALLBACK": "no_such_callback",
    "ANSIBLE_ROLES_PATH": "/nowhere",
    "ANSIBLE_CONFIG": "/nowhere/ansible.cfg",
    "ANSIBLE_INVENTORY": "/nowhere/hosts",
}
HOSTILE_CFG = """\
[defaults]
inventory = /nowhere/hosts
stdout_callback = no_such_callback
roles_path = /nowhere
strategy = no_such_strategy
[privilege_escalation]
become = True
become_user = nobody
"""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Remove a test's own labs and background commands if it fails."""
    harness.CREATED_LABS.clear()
    harness.STARTED_JOBS.clear()
    try:
        return (yield)
    except Exception, pytest.fail.Exception:
        harness.remove_leftovers()
        raise


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, Any]:
    """Mark the shared labs of a failed test for repair, because their state is unknown."""
    report = yield
    if report.failed:
        arguments = getattr(item, "funcargs", {})
        for lab in (arguments.get(name) for name in SHARED_LABS):
            if isinstance(lab, Lab):
                lab.needs_repair = True
    return report


@pytest.fixture
def tmp_path(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Path]:
    """Delete a test's large files if it passes. etcd's logs alone take up to 1 GiB per test.

    Small files stay, because a lab that outlives the test may need them to be deleted.
    """
    failures = request.session.testsfailed
    yield tmp_path
    if request.session.testsfailed == failures:
        execute("find", str(tmp_path), "-xdev", "-type", "f", "-size", "+16M", "-delete", code=None)


@pytest.fixture(scope="session")
def cli(tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    """The labtool CLI, with a private state directory and the shared cache."""
    return CommandLine(tmp_path_factory.mktemp("home"), paths.cache_dir())


@pytest.fixture(scope="session")
def etcd_binaries(cli: CommandLine) -> Binaries:
    """The etcd binaries, which are built if they are not cached."""
    with suppress(LabtoolError):
        return executables.find()
    cli.run("artifacts", "build", timeout=3600)
    return executables.find()


@pytest.fixture(scope="session")
def built(cli: CommandLine) -> float:
    """Build the artifacts that labs need, and return how many seconds that took."""
    started = time.monotonic()
    cli.run("artifacts", "build", timeout=5400)
    return time.monotonic() - started


@pytest.fixture(scope="session")
def labs(cli: CommandLine, built: float, testrun_uid: str, worker_id: str) -> Iterator[Labs]:
    """A factory for labs, which are all deleted at the end of the session."""
    session = Labs(cli, lab_prefix(testrun_uid) + worker_id)
    yield session
    session.delete_all()


@pytest.fixture(scope="session")
def ha_lab(labs: Labs, tmp_path_factory: pytest.TempPathFactory, worker_id: str) -> Lab:
    """Three control-plane nodes and a load balancer."""
    if worker_id != "master":
        owner_file = tmp_path_factory.getbasetemp().parent / "ha-lab"
        if not owner_file.exists():
            owner_file.write_text(worker_id, encoding="ascii")
        assert owner_file.read_text(encoding="ascii") == worker_id, "two workers created ha_lab"
    return labs.create("3-master", "ha")


@pytest.fixture(scope="session")
def small_lab(labs: Labs, tmp_path_factory: pytest.TempPathFactory) -> Lab:
    """One node with RSA keys, created with a hostile environment and working directory."""
    directory = tmp_path_factory.mktemp("hostile")
    directory.chmod(0o777)
    (directory / "ansible.cfg").write_text(HOSTILE_CFG, encoding="utf-8")
    settings = ("--set", "pki.algorithm=rsa", "--proxy-mode", "iptables")
    return labs.create("1-node", "small", *settings, env=HOSTILE_ENV, cwd=directory)


@pytest.fixture(scope="session")
def node_lab(labs: Labs) -> Lab:
    """One node with the default settings."""
    return labs.create("1-node", "node")


@pytest.fixture(scope="session")
def kubeadm_lab(labs: Labs) -> Lab:
    """Three control-plane nodes and a worker, joined with kubeadm in a blank lab."""
    return kubeadm.build_cluster(labs.create("3-master-1-worker", "kubeadm", "--blank"))


@pytest.fixture(scope="session")
def worker_lab(labs: Labs) -> Lab:
    """One control-plane node and one worker."""
    return labs.create("1-master-1-worker", "worker")


@pytest.fixture(scope="session")
def etcd_lab(labs: Labs) -> Lab:
    """One control-plane node and three external etcd nodes."""
    return labs.create("1-master-3-etcd", "etcd")


@pytest.fixture(scope="session")
def dual_lab(labs: Labs) -> Lab:
    """One control-plane node and one worker, dual-stack."""
    return labs.create("1-master-1-worker", "dual", "--set", "network.family=dual")


@pytest.fixture(scope="session")
def ipv6_lab(labs: Labs) -> Lab:
    """One control-plane node and one worker, IPv6 only."""
    return labs.create("1-master-1-worker", "ipv6", "--set", "network.family=ipv6")


@pytest.fixture(scope="session")
def calico_images(cli: CommandLine) -> tuple[ImportedImage, ...]:
    """Calico's images, pulled and imported if the cache lacks them."""
    cached = {
        f"{row['name']}:{row['version']}" for row in cli.run("artifacts", "list", "--json").data
    }
    missing = sorted(set(CALICO.released_images(RELEASE).values()) - cached)
    if missing:
        for image in missing:
            pulled = execute("docker", "pull", image, code=None, timeout=900)
            if pulled.code:
                pytest.fail(
                    f"{pulled}\nImport the images (docs/labs/cni.md), or deselect the Calico tests",
                    pytrace=False,
                )
        archive = str(cli.home / "calico.tar")
        execute("docker", "save", "-o", archive, *missing)
        cli.run("artifacts", "add", archive)
    return for_lab("calico")


@pytest.fixture(scope="session")
def calico_lab(calico_images: object, labs: Labs) -> Lab:
    """One control-plane node and one worker with Calico."""
    return labs.create("1-master-1-worker", "calico", "--cni", "calico")


@pytest.fixture(scope="session")
def bgp_lab(calico_images: tuple[ImportedImage, ...], labs: Labs) -> Lab:
    """Like `calico_lab`, but with BGP routing. The image must have BIRD."""
    if not any(image.read("bird") for image in calico_images):
        pytest.fail("the imported quay.io/calico/node image has no bird binary")
    options = ("--cni", "calico", "--set", "calico.routing=bgp")
    return labs.create("1-master-1-worker", "bgp", *options)


@pytest.fixture(scope="session")
def cilium_images(cli: CommandLine) -> None:
    """Cilium's images, which are built if they were not imported."""
    cli.run("artifacts", "build", "--cni", "cilium", timeout=5400)


@pytest.fixture(scope="session")
def cilium_lab(cilium_images: None, labs: Labs) -> Lab:
    """One control-plane node and one worker with Cilium."""
    del cilium_images
    return labs.create("1-master-1-worker", "cilium", "--cni", "cilium")


@pytest.fixture(scope="session")
def addons_lab(labs: Labs) -> Lab:
    """One control-plane node and one worker with all add-ons that have no lab of their own."""
    names = [name for name in ADD_ONS if name not in {"cloud-controller", "dashboard", "kube-vip"}]
    options = [arg for name in names for arg in ("--addon", name)]
    labs.cli.run("artifacts", "build", *options, timeout=3600)
    return labs.create("1-master-1-worker", "addons", *options)


@pytest.fixture(scope="session")
def cloud_lab(labs: Labs, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """One control-plane node and one worker with the cloud-controller and dashboard add-ons."""
    labs.cli.run("artifacts", "build", "--addon", "cloud-controller", timeout=3600)
    with headlamp_image(labs.cli, tmp_path_factory.mktemp("headlamp")):
        yield labs.create("1-master-1-worker", "cloud", "--addon", "cloud-controller,dashboard")


@pytest.fixture(scope="session")
def pair_lab(labs: Labs) -> Lab:
    """Two control-plane nodes, two load balancers with a virtual IP, and one etcd node."""
    return labs.create("2-master-1-etcd", "pair", "--set", "lb=2")


@pytest.fixture(scope="session")
def kube_vip_lab(labs: Labs) -> Lab:
    """Two control-plane nodes that share a virtual IP, and one etcd node."""
    return labs.create("2-master-1-etcd", "kube-vip", "--addon", "kube-vip", timeout=1800)


@pytest.fixture(scope="session")
def pending_tests(request: pytest.FixtureRequest) -> dict[str, set[str]]:
    """The tests that have yet to run on each shared lab, excluding skipped tests."""
    selected = [item for item in request.session.items if not item.get_closest_marker("skip")]
    return {name: {i.nodeid for i in selected if name in shared_labs_of(i)} for name in SHARED_LABS}


@pytest.fixture(autouse=True)
def _manage_shared_labs(
    request: pytest.FixtureRequest,
    pending_tests: dict[str, set[str]],
    record_property: Callable[[str, object], None],
) -> Iterator[None]:
    """Repair this test's shared labs if necessary, and delete those that no later test uses.

    A deleted lab must leave nothing behind. This fixture also records the timings and the retried
    checks for the summary.
    """
    used: dict[str, Lab] = {n: request.getfixturevalue(n) for n in shared_labs_of(request.node)}
    for lab in used.values():
        if lab.needs_repair:  # the previous test failed in its teardown
            lab.heal()
    if "ha_lab" in used:
        record_property("built", request.getfixturevalue("built"))
        record_property("created", used["ha_lab"].created.seconds)
    yield
    while RETRIED_CHECKS:
        record_property(recording.RETRIED, RETRIED_CHECKS.pop(0))
    for name, lab in used.items():
        pending_tests[name].discard(request.node.nodeid)
        if not pending_tests[name]:
            lab.delete()
            assert_no_trace(lab.cli, lab.name)
        elif lab.needs_repair:
            lab.heal()


@pytest.fixture
def log(tmp_path: Path) -> Path:
    """The file that receives the stderr of a background command."""
    return tmp_path / "stderr.log"


# -- image load -----------------------------------------------------------------------


@pytest.fixture
def local_image(tmp_path: Path) -> Iterator[str]:
    """An image that exists only in the local Docker daemon."""
    tag = "labtool-test/own:1"
    rootfs = tmp_path / "rootfs.tar"
    with tarfile.open(rootfs, "w") as tar:
        tar.add(binary_path(RELEASE, "pause", "pause"), "pause")
    docker_cli("import", "--change", 'ENTRYPOINT ["/pause"]', str(rootfs), tag)
    yield tag
    docker_cli("rmi", "-f", tag)
