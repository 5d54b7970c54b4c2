"""Tests that changing the settings of an existing lab affects only what it should."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.fakes.registry import Image, certificate, serving
from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import CommandResult, Lab, docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("changed-settings")]

SCHEDULER = "control_plane/etc/kubernetes/manifests/kube-scheduler.yaml.j2"
COMPONENTS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "containerd",
)
LOGIN = {"username": "reader", "password": "only-for-the-kubelet"}


def reconfigure(lab: Lab, directory: Path, code: int | None = 0, **fields: Any) -> CommandResult:
    """Run `labtool create -f lab.yaml` with the lab's topology and name, plus these fields."""
    file = directory / "lab.yaml"
    file.write_text(yaml.safe_dump({"topology": lab.create_args[0], "name": lab.name, **fields}))
    return lab.cli.run("create", "-f", str(file), "--allow-external", code=code)


def component_pids(lab: Lab, node: str) -> dict[str, str]:
    """Return the process ID of each component on a node."""
    script = "\n".join(f"echo {name} $(pidof {name})" for name in COMPONENTS)
    return dict(line.split(maxsplit=1) for line in lab.script(node, script).splitlines())


def node_certificates(lab: Lab) -> dict[str, str]:
    """Return the contents of every node certificate in the lab's state directory."""
    return {str(p): p.read_text() for p in sorted((lab.state / "pki" / "nodes").rglob("*.crt"))}


def served_names(lab: Lab) -> str:
    """Return the SANs of the certificate that the API server presents."""
    connect = "openssl s_client -connect 127.0.0.1:6443 </dev/null 2>/dev/null"
    return lab.script("m1", f"{connect} | openssl x509 -noout -ext subjectAltName")


def test_extra_sans_and_overrides_change_only_affected_components(
    worker_lab: Lab, tmp_path: Path
) -> None:
    """A new SAN reissues one certificate, and a template override restarts one pod."""
    overrides = tmp_path / "mine"
    (overrides / SCHEDULER).parent.mkdir(parents=True)
    text = (ROOT / "templates" / SCHEDULER).read_text()
    (overrides / SCHEDULER).write_text(text.replace("    tier: control-plane", "    tier: mine", 1))
    added = overrides / "kubelet" / "etc" / "labtool-example"
    added.parent.mkdir(parents=True)
    added.write_text("added\n")
    fields = {"pki": {"extra_sans": ["api.later.example"]}, "overrides": "mine"}
    leaves, before = node_certificates(worker_lab), component_pids(worker_lab, "m1")
    with worker_lab.broken():
        stderr = reconfigure(worker_lab, tmp_path, **fields).err
        assert 'pki.extra_sans: [] -> ["api.later.example"]' in stderr
        new = node_certificates(worker_lab)
        assert [p.rpartition("_")[2] for p in new if new[p] != leaves[p]] == ["apiserver.crt"]
        until(lambda: "api.later.example" in served_names(worker_lab), 10, "the new SAN is served")
        after = component_pids(worker_lab, "m1")
        assert [name for name in COMPONENTS if before[name] != after[name]] == ["kube-scheduler"]
        pod = ("-n", "kube-system", "get", "pod", "kube-scheduler-m1", "-o", "json")
        until(
            lambda: worker_lab.kubectl(*pod).data["metadata"]["labels"]["tier"] == "mine",
            15,
            "the API has the new pod",
        )
        for node in ("m1", "w1"):
            assert worker_lab.on(node, "cat", "/etc/labtool-example").out == "added\n"
        assert "0 changed" in reconfigure(worker_lab, tmp_path, **fields).err
        # A later change to the overrides is applied too: a deleted file is removed from the nodes.
        added.unlink()
        assert "0 changed" not in reconfigure(worker_lab, tmp_path, **fields).err
        worker_lab.on("w1", "test", "-e", "/etc/labtool-example", code=1)
        assert component_pids(worker_lab, "m1") == after


def test_create_rejects_a_change_to_an_immutable_setting(worker_lab: Lab, tmp_path: Path) -> None:
    """The error lists the changeable settings. An unknown role is reported with other errors."""
    stderr = reconfigure(worker_lab, tmp_path, code=2, cni="none").err
    assert "differs in cni" in stderr
    assert "feature_gates" in stderr
    (tmp_path / "mine" / "scheduler").mkdir(parents=True)
    stderr = reconfigure(worker_lab, tmp_path, code=2, overrides="mine", cn="none").err
    assert "2 validation errors" in stderr
    assert "mine/scheduler is not a role directory" in stderr


# -- registries and proxies --------------------------------------------------------------------


def busybox_image(lab: Lab, directory: Path) -> Image:
    """Return an image that only this test has, which runs the nodes' static `busybox sleep`."""
    docker_cli("cp", f"{lab.machine('m1')}:/usr/bin/busybox", str(directory / "busybox"))
    return Image.of((directory / "busybox").read_bytes(), "sleep", "3600")


def run_on(lab: Lab, node: str, name: str, image: str) -> None:
    """Run a pod with this image on a node, and wait until it is Ready."""
    spec = json.dumps({"spec": {"nodeName": node}})
    lab.kubectl("run", name, f"--image={image}", "--restart=Never", f"--overrides={spec}")
    lab.await_condition("Ready", f"pod/{name}")


def assert_gates_and_flags(lab: Lab, node: str, gates: dict[str, bool]) -> None:
    """Assert that a node's kubelet and kube-proxy report the feature gates and flags."""
    config = lab.kubectl("get", "--raw", f"/api/v1/nodes/{node}/proxy/configz").data
    assert config["kubeletconfig"]["featureGates"] == gates

    def proxy_config() -> str:
        return lab.script(node, "curl -sS http://127.0.0.1:10249/configz || true; ps ax")

    # The pod has no readiness probe, so it can be Ready shortly before it responds.
    until(
        lambda: '"HPAScaleToZero":false' in proxy_config(),
        120,
        f"kube-proxy of {node} has the gate",
    )
    assert "kube-proxy --config=/var/lib/kube-proxy/config.conf" in proxy_config()
    assert "--v=3" in proxy_config()


def assert_images_run(lab: Lab, node: str) -> None:
    """Assert that a node can run images from both the private mirror and the proxy."""
    for name, image in (("private", "some/app:1"), ("proxied", "other/app:1")):
        run_on(lab, node, f"{name}-{node}", f"{name}.test/{image}")
    mode = lab.on(node, "stat", "-c", "%a %U", "/var/lib/kubelet/config.json").out
    assert mode == "600 root\n"


@pytest.mark.release("variant")
def test_feature_gates_flags_registries_and_proxy_take_effect(
    worker_lab: Lab, tmp_path: Path
) -> None:
    """Components report the settings, and every node can pull an image that only the mirror has."""
    if not shutil.which("openssl"):
        pytest.skip("no openssl for a certificate")
    gateway, gates = worker_lab.topology["gateway"], {"HPAScaleToZero": False}
    image, bundle = busybox_image(worker_lab, tmp_path), certificate(tmp_path, gateway)
    (tmp_path / "login.yaml").write_text(yaml.safe_dump(LOGIN))
    (tmp_path / "login.yaml").chmod(0o600)
    with (
        serving(image, gateway, login=":".join(LOGIN.values()), certificate=bundle) as mirror,
        serving(image, gateway) as proxy,
        worker_lab.broken(),
    ):
        # The first mirror is unreachable, so containerd falls back to the second.
        private = {
            "mirrors": [f"https://{gateway}:1", f"https://{gateway}:{mirror.port}"],
            "ca": "ca.crt",
        }
        login = {f"{gateway}:{mirror.port}": {"credentials": "login.yaml"}}
        proxied = {"mirrors": ["http://proxied.test"]}
        reconfigure(
            worker_lab,
            tmp_path,
            feature_gates=gates,
            extra_args={"etcd": {"max-txn-ops": 256}, "kube_proxy": {"v": 3}, "flannel": {"v": 2}},
            registries={"private.test": private, "proxied.test": proxied, **login},
            proxy={"http": f"http://{gateway}:{proxy.port}"},
        )
        metric = 'kubernetes_feature_enabled{name="HPAScaleToZero",stage='
        metrics = worker_lab.kubectl("get", "--raw", "/metrics").out
        assert [line[-1] for line in metrics.splitlines() if line.startswith(metric)] == ["0"]
        assert "--max-txn-ops=256" in worker_lab.script("m1", "ps ax | grep '[/ ]etcd '")
        for node in ("m1", "w1"):
            assert_images_run(worker_lab, node)
            assert_gates_and_flags(worker_lab, node, gates)
        assert any("/v2/some/app/blobs/" in line for line in mirror.requests)
        assert any("http://proxied.test/v2/other/app/" in line for line in proxy.requests)
        state_files = [p for p in worker_lab.state.rglob("*") if p.is_file()]
        assert not [p for p in state_files if LOGIN["password"] in p.read_text(errors="replace")]
        for name in ("private-m1", "private-w1", "proxied-m1", "proxied-w1"):
            worker_lab.remove_pod(name)
    for path in ("/etc/containerd/certs.d/private.test/hosts.toml", "/var/lib/kubelet/config.json"):
        worker_lab.on("w1", "test", "-e", path, code=1)
    environment = worker_lab.on("w1", "systemctl", "show", "-p", "Environment", "containerd").out
    assert "proxy" not in environment.lower()
    assert worker_lab.run("verify", "RUNTIME", "KUBELET", "PROXY", "--json").data["passed"]


@pytest.mark.release("variant")
def test_unknown_feature_gate_fails_with_the_components_error(
    worker_lab: Lab, tmp_path: Path
) -> None:
    """The failure is quick, and the lab gets its previous settings back."""
    with worker_lab.broken():
        failed = reconfigure(worker_lab, tmp_path, code=1, feature_gates={"NoSuchGate": True})
        assert "unrecognized feature gate: NoSuchGate" in failed.err
        assert failed.seconds < pace.scaled(180)
        # Kubelets that started while no API server could run do not stop any pods by themselves.
        assert "the previous settings were restored" in failed.err
    assert worker_lab.ready_nodes() == {"m1", "w1"}


def test_each_registry_login_is_sent_only_to_its_own_host(worker_lab: Lab, tmp_path: Path) -> None:
    """Both mirrors ask for a login. The first has none, and the second rejects its own."""
    gateway = worker_lab.topology["gateway"]
    image, bundle = busybox_image(worker_lab, tmp_path), certificate(tmp_path, gateway)
    for name in ("registry", "mirror"):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(f"{{username: {name}, password: only-for-the-{name}}}")
    logins = {name: f"{name}:only-for-the-{name}" for name in ("registry", "mirror")}
    with (
        serving(image, gateway, login=logins["registry"], certificate=bundle) as registry,
        serving(image, gateway, login="someone:else") as open_mirror,
        serving(image, gateway, login="someone:else", certificate=bundle) as private_mirror,
        worker_lab.broken(),
    ):
        host, mirror_host = f"{gateway}:{registry.port}", f"{gateway}:{private_mirror.port}"
        mirrors = [f"http://{gateway}:{open_mirror.port}", f"https://{mirror_host}"]
        registries = {
            host: {"mirrors": mirrors, "ca": "ca.crt", "credentials": "registry"},
            mirror_host: {"credentials": "mirror"},
        }
        reconfigure(worker_lab, tmp_path, registries=registries)
        run_on(worker_lab, "w1", "own-login", f"{host}/own/login:1")
        worker_lab.remove_pod("own-login")
        assert worker_lab.run("verify", "RUNTIME", "--json").data["passed"]
    assert open_mirror.requests
    assert open_mirror.logins == set()
    assert private_mirror.logins == {logins["mirror"]}
    assert registry.logins == {logins["registry"]}
    worker_lab.on("w1", "test", "-e", "/etc/containerd/conf.d/credentials.toml", code=1)
