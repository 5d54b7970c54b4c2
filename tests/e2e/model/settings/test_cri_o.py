"""CRI-O, alone and beside containerd. The tests on the mixed lab run in order.

LABTOOL_TEST_CRI_O may name a directory with crio, pinns and conmon, which a mirror on loopback then
serves in place of upstream's release bundle.
"""

from __future__ import annotations

import json
import os
import shutil
import tarfile
from pathlib import Path

import pytest
import yaml

from labtool.provision.artifacts.binaries.parts import cri_o_part
from tests.fakes import registry
from tests.fakes.loopback import Upstream, serving
from tests.helpers.e2e.harness import RELEASE, CommandLine, Labs, docker_cli, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.runtimes,
    pytest.mark.feature("cri-o"),
    pytest.mark.release("temporary build"),
]
SLOW = {"timeout": 900}
MIXED = {"topology": "1-master-1-worker", "nodes": {"m1": {"runtime": "cri-o"}}}


@pytest.fixture(scope="module")
def own_labs(cli, tmp_path_factory, testrun_uid):
    """A lab factory with a copy of the cache, so that the user's never gets a stand-in CRI-O."""
    cli.run("artifacts", "build", timeout=5400)
    cache = cli.cache / "tests" / f"cri-o-{testrun_uid[:8]}"
    # A hard link to .lock would make this cache wait for the builds of the other.
    unwanted = shutil.ignore_patterns(".*", "cri-o-*", "bundle-*")
    shutil.copytree(cli.cache / "parts", cache / "parts", copy_function=os.link, ignore=unwanted)
    own = CommandLine(tmp_path_factory.mktemp("home"), cache)
    labs = Labs(own, f"e2e-{testrun_uid[:4]}")
    with serving(Upstream()) as upstream:
        if directory := os.environ.get("LABTOOL_TEST_CRI_O"):
            upstream.publish(cri_o_part(RELEASE), lambda _, n: Path(directory, n).read_bytes())
            own.env |= {"LABTOOL_MIRRORS": upstream.mirrors, "LABTOOL_MIRRORS_ONLY": "1"}
        else:  # CRI-O has no source build
            del own.env["LABTOOL_MIRRORS_ONLY"]
        yield labs
    labs.delete_all()
    shutil.rmtree(cache)


@pytest.fixture(scope="module")
def lab(own_labs):
    return own_labs.create(MIXED["topology"], "mixed", "--set=nodes.m1.runtime=cri-o", **SLOW)


@pytest.fixture
def busybox(lab, tmp_path):
    lab.run("cp", "m1:/usr/bin/busybox", str(tmp_path))
    return tmp_path / "busybox"


def runtimes(lab):
    nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    return [node["status"]["nodeInfo"]["containerRuntimeVersion"].split(":")[0] for node in nodes]


def pod_on_m1(image):
    container = {"name": "app", "image": image}
    spec = {"nodeName": "m1", "terminationGracePeriodSeconds": 0, "containers": [container]}
    return json.dumps(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app"}, "spec": spec}
    )


def trace(lab, image):
    """Trace a pod on the CRI-O node, and return the runtime step. The pod must start."""
    steps = lab.run("trace", "-f", "-", "--json", stdin=pod_on_m1(image)).data["steps"]
    return next(step for step in steps if step["id"] == "runtime")


def configure(lab, directory, **fields):
    (directory / "lab.yaml").write_text(yaml.safe_dump({**MIXED, "name": lab.name, **fields}))
    lab.cli.run("create", "-f", str(directory / "lab.yaml"))


def test_lab_with_mixed_runtimes_passes_verify(lab):
    assert runtimes(lab) == ["cri-o", "containerd"]
    components = {row["id"]: row["component"] for row in lab.verified()}
    assert [components[f"V-RUNTIME-CRI[{n}]"] for n in ("m1", "w1")] == ["crio", "containerd"]
    assert not lab.script("m1", "pidof containerd", code=1)
    assert "0 changed" in lab.create().err


def test_logs_and_diagram_show_each_nodes_own_runtime(lab):
    assert "crio[" in lab.run("logs", "m1", "cri-o").out
    links = lab.run("diagram", "--json").data["connections"]
    runtime_links = [c for c in links if c["source"] == "kubelet" and ".sock" in json.dumps(c)]
    assert {(c["source_node"], c["target"], c["state"]) for c in runtime_links} == {
        ("m1", "crio", "established"),
        ("w1", "containerd", "established"),
    }


def test_cri_o_runs_loaded_and_preloaded_images_offline(lab, busybox, tmp_path):
    rootfs, loaded, preloaded = tmp_path / "rootfs.tar", f"{lab.name}-a:1", f"{lab.name}-b"
    with tarfile.open(rootfs, "w") as tar:
        tar.add(busybox, "busybox")
    for name in (loaded, preloaded):
        docker_cli("import", "-c", 'CMD ["/busybox", "sleep", "600"]', str(rootfs), name)
    # Nothing listens on the proxy's port, so no pull can leave the lab.
    offline = {"proxy": {"https": "http://127.0.0.1:9"}}
    try:
        lab.cli.run("image", "load", lab.name, loaded)
        for _ in range(2):  # the resolver's socket must listen again after its removal
            configure(lab, tmp_path, **offline)
            configure(lab, tmp_path, images=[preloaded], **offline)
            assert "PullImage" in trace(lab, preloaded)["call"]
    finally:
        docker_cli("rmi", loaded, preloaded)
    step = trace(lab, loaded)
    assert (step["component"], step["state"]) == ("crio", "observed")
    assert step["call"] == "RunPodSandbox, CreateContainer, StartContainer"


def test_cri_o_pulls_through_a_private_mirror(lab, busybox, tmp_path):
    image, gateway = (
        registry.Image.of(busybox.read_bytes(), "sleep", "600"),
        lab.topology["gateway"],
    )
    (tmp_path / "login.yaml").touch(0o600)
    (tmp_path / "login.yaml").write_text("{username: reader, password: secret}")
    certificate = registry.certificate(tmp_path, gateway)
    with registry.serving(image, gateway, login="reader:secret", certificate=certificate) as mirror:
        mirrors = [f"https://{gateway}:1", f"https://{gateway}:{mirror.port}/v2/cache"]
        registries = {
            "private.test": {"mirrors": mirrors, "ca": "ca.crt"},
            f"{gateway}:{mirror.port}": {"credentials": "login.yaml"},
        }
        configure(lab, tmp_path, registries=registries)
        trace(lab, "private.test/some/app:1")
    assert any("/v2/cache/some/app/blobs/" in request for request in mirror.requests)
    assert lab.script("m1", "stat -c %a /etc/crio/config.json") == "600\n"
    configure(lab, tmp_path)


def test_status_names_a_broken_cri_o_and_create_repairs_it(lab):
    image = f"registry.k8s.io/e2e-test-images/agnhost:{RELEASE.agnhost}"
    config = "/etc/crio/crio.conf.d/10-crio.conf"
    until(lambda: not lab.on("m1", "crictl", "rmi", image, code=None).code, 60, "it is removed")
    lab.script("m1", "rm /usr/local/bin/pinns")
    assert all(name in lab.run("diff", code=None).out for name in (image, "pinns"))
    lab.create()
    lab.script("m1", f"sed -i 's/^default_runtime = .*/default_runtime = \"kata\"/' {config}")
    lab.script("m1", "systemctl restart crio", code=None)
    cause = lab.run("status", "--json", code=None).data["causes"][0]
    assert (cause["component"], cause["nodes"]) == ("crio", ["m1"])
    assert "kata" in cause["what"]
    lab.create()
    lab.run("diff")
    lab.verified("RUNTIME")


def test_load_restores_a_cri_o_node(lab):
    lab.run("save", "clean", **SLOW)
    lab.script(
        "m1", "systemctl stop crio; rm -r /usr/local/bin/crio /var/lib/containers/*/*-images"
    )
    lab.run("load", "clean", "--yes", **SLOW)
    lab.verified("RUNTIME", "DNS-SERVICE")


@pytest.mark.parametrize(
    "name", ["crictl-cannot-connect", "pod-sandbox-creation-fails", "network-not-ready"]
)
def test_runtime_scenario_passes_its_self_test_with_cri_o(lab, name):
    result = lab.cli.run("scenario", "test", lab.name, name, "--yes", timeout=1800)
    assert result.out.count("passes; start") == 2


def test_node_add_uses_the_runtime_that_lab_yaml_gives_the_new_node(lab, tmp_path):
    assert "cannot change their runtime" in lab.cli.run(
        "create", MIXED["topology"], "--name", lab.name, code=2
    ).err  # fmt: skip
    configure(lab, tmp_path, nodes={name: {"runtime": "cri-o"} for name in ("m1", "w2")})
    lab.cli.run("node", "add", lab.name, "worker", **SLOW)
    assert runtimes(lab) == ["cri-o", "containerd", "cri-o"]
    lab.delete()


def test_highly_available_cri_o_lab_passes_verify(own_labs):
    lab = own_labs.create("3-master", "cri-o", "--runtime", "cri-o", **SLOW)
    assert runtimes(lab) == ["cri-o"] * 3
    assert len(lab.verified()) > 300
    lab.delete()


def test_host_preparation_task_passes_its_self_test_with_cri_o(own_labs):
    lab = own_labs.create("1-node", "blank-cri-o", "--blank", "--runtime", "cri-o", **SLOW)
    result = lab.cli.run("scenario", "test", lab.name, "prepare-a-node", "--yes", timeout=1800)
    assert result.out.count("passes; start") == 2
    lab.delete()
