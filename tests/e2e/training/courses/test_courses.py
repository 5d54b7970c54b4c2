"""Runs the example course, which is in Killercoda's format, on the lab created for it."""

from __future__ import annotations

import ipaddress
import shutil
import socket
import tarfile
from contextlib import ExitStack

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import Lab, docker_cli, one_creation_at_a_time, until

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("courses")]
EXAMPLE = ROOT / "tests/unit/training/courses/example"
IMAGE = "labtool-example-till"


@pytest.fixture(scope="module")
def lab(labs, cli, tmp_path_factory):
    """A lab for the course, whose pod image consists of the node image's busybox."""
    directory = tmp_path_factory.mktemp("image")
    node_image = docker_cli("images", "-q", "labtool/node").out.split()[0]
    container = docker_cli("create", node_image).out.strip()
    docker_cli("cp", f"{container}:/usr/bin/busybox", str(directory))
    docker_cli("rm", "-v", container)
    with tarfile.open(directory / "root.tar", "w") as tar:
        tar.add(directory / "busybox", "busybox")
    docker_cli("import", "-c", 'CMD ["/busybox", "sleep", "3000"]', f"{directory}/root.tar", IMAGE)
    name, args = labs.name("course"), ("--for", str(EXAMPLE), "--no-pull")
    with one_creation_at_a_time():
        result = cli.run("create", *args, "--name", name, timeout=1800)
    created = Lab(cli, name, args, result)
    yield created
    created.delete()
    docker_cli("rmi", IMAGE, code=None)


def scenario(lab, verb, *args, **options):
    return lab.cli.run("scenario", verb, lab.name, *args, **options)


def shell(lab, command, code=0):
    return lab.run("shell", "controlplane", "--", "bash", "-lc", command, code=code).out.strip()


def test_create_for_builds_killercodas_environment(lab):
    assert "labtool-example-missing:1" in lab.created.err
    nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    tainted = {node["metadata"]["name"]: "taints" in node["spec"] for node in nodes}
    assert tainted == {"controlplane": True, "node01": False}
    assert "local-path (default)" in lab.kubectl("get", "storageclass").out


def test_start_reports_gaps_and_runs_nothing_without_consent(lab):
    error = scenario(lab, "start", str(EXAMPLE / "shop"), code=2).err
    assert all(text in error for text in ("--yes", "labtool-example-missing:1", "172.30.2.2"))
    assert IMAGE not in error
    lab.on("controlplane", "test", "!", "-e", "/etc/killercoda")
    assert "no scenario is running" in scenario(lab, "check", code=2).err


@pytest.mark.release("variant")
def test_scenario_saved_on_windows_runs_offline_to_its_end_and_resets(lab, tmp_path):
    course = shutil.copytree(EXAMPLE, tmp_path / "course")
    for file in (path for path in course.rglob("*") if path.is_file()):
        file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    with ExitStack() as stack:
        # Our own servers on the Docker host: in the lab's subnet, and outside it.
        subnet = docker_cli("network", "inspect", "bridge").data[0]["IPAM"]["Config"][0]["Subnet"]
        bridge = str(ipaddress.ip_network(subnet)[1])
        servers = [
            stack.enter_context(socket.create_server((address, 0))).getsockname()
            for address in (lab.topology["gateway"], bridge)
        ]
        connects = [f"busybox nc -w 3 {host} {port} -e /busybox true" for host, port in servers]
        for host, port in servers:
            shell(lab, f"nc -z -w 3 {host} {port}")

        started = scenario(lab, "start", str(course / "shop"), "--yes", "--offline")
        assert "welcome to controlplane" in started.err
        assert "\x1b" not in started.out + started.err
        assert "step 1 of 3: Run the till" in started.out
        assert "apply -f" not in started.out
        assert "k -n shop apply -f manifests/till.yaml\n" in scenario(lab, "hint").out
        shell(lab, 'kill -0 "$(cat opener.pid)"')

        assert scenario(lab, "check", "--json", code=1).data["checks"][0]["state"] == "not yet"
        assert scenario(lab, "next", "--json", code=1).data["page"] == "1"
        shell(lab, "k -n shop apply -f manifests/till.yaml")
        until(lambda: scenario(lab, "check", code=None).code == 0, 90, "step 1")

        in_pod = "k -n shop exec till -- /"
        shell(lab, f"{in_pod}busybox nc -w 3 kubernetes.default 443 -e /busybox true")
        for (host, port), connect in zip(servers, connects, strict=True):
            shell(lab, f"nc -z -w 3 {host} {port}", code=1)
            assert "refused" in shell(lab, f"{in_pod}{connect} 2>&1", code=1)

    url = f"http://{lab.addresses['node01']}:8080"
    assert url in scenario(lab, "next").out
    assert "welcome" in shell(lab, f"curl -s {url}/greet")
    assert shell(lab, "cat url") == f"http://{lab.addresses['controlplane']}:8080"
    assert scenario(lab, "next", "--json").data["page"] == "3"
    scenario(lab, "check", code=1)
    shell(lab, 'ssh node01 "/opt/shop/greet >note"')
    assert "all checks passed" in scenario(lab, "next").out
    listed = lab.cli.run("scenario", "list", str(course), "--json").data
    assert [entry["solved"] for entry in listed] == [True, False]

    containers = lab.machines()
    reset = scenario(lab, "reset", "--yes")
    assert lab.machines() == containers, reset
    assert "shop" not in lab.kubectl("get", "namespaces").out
    lab.on("node01", "test", "!", "-e", "/root/note")
    assert "labtool-offline" not in lab.on("node01", "nft", "list", "tables").out


def test_hanging_scripts_time_out_and_the_baseline_is_reused(lab):
    scenario(lab, "start", str(EXAMPLE / "hang"), "--yes", "--timeout=1")  # saves the baseline
    scenario(lab, "reset", "--yes")
    before = lab.cli.run("saves", "list", lab.name, "--json").data
    started = scenario(lab, "start", str(EXAMPLE / "hang"), "--yes", "--timeout=2", "--json")
    assert [script["state"] for script in started.data["scripts"]] == ["running", "timed out"]
    assert before
    assert lab.cli.run("saves", "list", lab.name, "--json").data == before
    assert "wait.sh timed out after 2 s" in scenario(lab, "check", "--timeout=2", code=1).out
    assert "scenario reset" in scenario(lab, "start", str(EXAMPLE / "shop"), "--yes", code=2).err
    scenario(lab, "reset", "--yes")


def test_reset_keeps_work_done_between_scenarios(lab):
    lab.kubectl("create", "configmap", "mine")
    scenario(lab, "start", str(EXAMPLE / "hang"), "--yes", "--timeout=1")
    lab.kubectl("delete", "configmap", "mine")
    scenario(lab, "reset", "--yes")
    lab.kubectl("get", "configmap", "mine")
