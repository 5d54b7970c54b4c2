"""Tests the paths between a lab and its host: NodePorts, the host's name and the registry."""

from __future__ import annotations

import io
import socket
import subprocess
import tarfile
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.helpers.e2e.harness import AGNHOST, Lab, Labs, assert_no_trace, docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.feature("host-network")]


@pytest.fixture
def web_node_port(worker_lab: Lab) -> Iterator[str]:
    """The NodePort of a pod named web."""
    worker_lab.kubectl("run", "web", f"--image={AGNHOST}", "--", "netexec")
    worker_lab.kubectl("expose", "pod", "web", "--port=8080", "--type=NodePort")
    worker_lab.await_condition("Ready", "pod/web")
    yield worker_lab.kubectl("get", "service", "web", "-o=jsonpath={.spec.ports[0].nodePort}").out
    worker_lab.kubectl("delete", "service", "web")
    worker_lab.remove_pod("web")


@pytest.mark.cni
def test_node_port_responds_on_localhost_and_on_other_node_addresses(
    worker_lab: Lab, web_node_port: str
) -> None:
    def responds(node: str, host: str) -> bool:
        url = f"http://{host}:{web_node_port}/hostname"
        return worker_lab.on(node, "curl", "-sm2", url, code=None).out == "web"

    for node in worker_lab.cluster_nodes:
        addresses = worker_lab.on(node, "hostname", "-I").out.split()
        ipv4 = [address for address in addresses if "." in address]
        assert len(ipv4) > 1
        for host in ("localhost", *ipv4):
            until(partial(responds, node, host), 20, f"{host} responds on {node}")


@pytest.mark.cni
@pytest.mark.usefixtures("web_node_port")
def test_nodes_and_pods_reach_the_host_by_name(worker_lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "index.html").write_text("from the host", encoding="utf-8")
    handler = partial(SimpleHTTPRequestHandler, directory=str(tmp_path))
    with ThreadingHTTPServer((worker_lab.topology["gateway"], 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            for name in ("host.labtool.internal", "host.docker.internal"):
                curl = ("curl", "-sSm5", f"http://{name}:{server.server_port}")
                assert worker_lab.on("w1", *curl).out == "from the host"
                assert worker_lab.kubectl("exec", "web", "--", *curl).out == "from the host"
        finally:
            server.shutdown()


def push_busybox(lab: Lab, image: str) -> None:
    """Push an image with a node's BusyBox, using Docker."""
    read = ["docker", "exec", lab.machine("m1"), "cat", "/usr/bin/busybox"]
    binary, layer = subprocess.run(read, capture_output=True, check=True).stdout, io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        info = tarfile.TarInfo("busybox")
        info.size, info.mode = len(binary), 0o755
        tar.addfile(info, io.BytesIO(binary))
    subprocess.run(["docker", "import", "-", image], input=layer.getvalue(), check=True)
    try:
        docker_cli("push", image)
    finally:
        docker_cli("rmi", image)


@pytest.mark.addons
def test_registry_addon_serves_pushed_images_until_it_is_removed(labs: Labs) -> None:
    """It is added without a restart, and survives `node add`, a stop and a port conflict."""
    lab = labs.create("1-node", "registry")
    containerd = lab.on("m1", "pidof", "containerd").out
    added = lab.cli.run("addon", "add", lab.name, "registry")
    port = lab.topology["registry_port"]
    image = f"localhost:{port}/shop:1"
    assert f"push images to localhost:{port}" in added.err
    assert lab.on("m1", "pidof", "containerd").out == containerd
    assert docker_cli("port", f"{lab.name}.registry").out.split()[2:] == [f"127.0.0.1:{port}"]
    push_busybox(lab, image)
    lab.kubectl("run", "shop", f"--image={image}", "--", "/busybox", "sleep", "1000")
    lab.await_condition("Ready", "pod/shop")
    lab.remove_pod("shop")
    assert "0 changed" in lab.create().err

    lab.cli.run("node", "add", lab.name, "worker")
    lab.run("stop")
    with socket.create_server(("127.0.0.1", port)):
        assert f"localhost:{port} is in use" in lab.run("start").err
    lab.run("start")
    lab.on("w1", "crictl", "pull", image)
    lab.verified("REGISTRY", "PORTS")

    assert "(shop)" in lab.cli.run("addon", "remove", lab.name, "registry", code=2).err
    lab.cli.run("addon", "remove", lab.name, "registry", "--yes")
    socket.create_server(("127.0.0.1", port)).close()
    files = "find /var/lib/kubelet/registry /etc/containerd/certs.d -type f 2>/dev/null || true"
    assert [lab.script(node, files) for node in lab.cluster_nodes] == ["", ""]
    lab.kubectl("get", "-n", "kube-public", "configmap", "local-registry-hosting", code=1)
    lab.cli.run("addon", "add", lab.name, "registry")
    lab.delete()
    assert_no_trace(lab.cli, lab.name)
