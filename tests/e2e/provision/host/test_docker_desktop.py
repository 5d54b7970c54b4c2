"""Labs on a private daemon with Docker Desktop's MTU, kernel options and reserved ports."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labtool import paths
from labtool.console import Console
from labtool.provision import artifacts
from labtool.provision.providers.docker_labels import LABEL_TOPOLOGY
from tests.helpers.e2e import isolated_daemon
from tests.helpers.e2e.harness import RELEASE, execute

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.engines,
    pytest.mark.skipif(os.geteuid() != 0, reason="starting a daemon requires root"),
    pytest.mark.feature("docker-desktop"),
]
MAIN = "from labtool import cli; from labtool.provision.host import engine, kernel; {}; cli.main()"
LISTEN = "import socket, sys; s = socket.create_server(('127.0.0.1', {})); sys.stdin.read()"


@pytest.fixture(scope="module")
def daemon():
    image = artifacts.ensure_node_image(RELEASE, Console(quiet=True))
    with (
        tempfile.TemporaryDirectory(prefix="labtool-", dir="/var/tmp") as directory,
        isolated_daemon.running("dockerd", Path(directory)) as running,
    ):
        running.copy_image(image)
        yield running


@pytest.fixture
def labtool(daemon, tmp_path):
    """Run a command beside the daemon, after the Python statement `patch`."""
    env = os.environ | {
        "DOCKER_HOST": daemon.url, "LABTOOL_CACHE": str(paths.cache_dir()),
        "LABTOOL_HOME": str(tmp_path / "home"), "KUBECONFIG": str(tmp_path / "kubeconfig"),
    }  # fmt: skip

    def run(*args, patch="pass", code=0):
        argv = (*daemon.enter, sys.executable, "-c", MAIN.format(patch), *args)
        return execute(*argv, env=env, code=code, timeout=600)

    yield run
    run("delete", "--all", "--yes")


def node_mtu(labtool, lab):
    return int(labtool("shell", lab, "m1", "--", "cat", "/sys/class/net/eth0/mtu").out)


@pytest.mark.release("variant")
def test_lab_falls_back_to_iptables_mode_and_passes_verify_if_the_kernel_requires_it(labtool):
    patch = (
        "import dataclasses; facts = kernel.gather(); "
        "kernel.gather = lambda: dataclasses.replace(facts, absent=frozenset(['nft_numgen']))"
    )
    assert "Using iptables mode" in labtool("create", "3-master", patch=patch).err
    assert node_mtu(labtool, "3-master") == 1500
    assert "KUBE-SVC-" in labtool("shell", "3-master", "m3", "--", "iptables-save").out
    assert "checks passed" in labtool("verify").err
    assert "0 changed" in labtool("create", "3-master", "--name", "3-master").err


def test_dual_stack_lab_with_large_mtu_passes_verify_after_losing_its_port(labtool, daemon):
    def labs():
        return daemon.api.networks(filters={"label": LABEL_TOPOLOGY})

    create = ("create", "1-master-1-worker", "--name", "large", "--set", "network.family=dual")
    with ThreadPoolExecutor(1) as pool:
        # Earlier releases copied any MTU, and SSH hosts can have jumbo frames.
        created = pool.submit(labtool, *create, patch="engine._DEFAULT_MTU = 65536")
        while not (labs() or created.done()):
            time.sleep(0.05)
        port = json.loads(labs()[0]["Labels"][LABEL_TOPOLOGY])["api_port"]
        argv = (*daemon.enter, sys.executable, "-c", LISTEN.format(port))
        with subprocess.Popen(argv, stdin=subprocess.PIPE):
            assert f"cannot publish port {port}" in created.result().err
    assert node_mtu(labtool, "large") == 65535
    assert "checks passed" in labtool("verify").err
    labtool("shell", "large", "w1", "--", "ip", "link", "set", "eth0", "mtu", "9000")
    failed = labtool("verify", "large", "CNI-FULL-SIZE", "--json", code=1)
    assert "no response to a ping of 65465 bytes" in failed.out
