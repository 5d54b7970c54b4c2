"""Tests applying manifests, and waiting for the control plane's static pods."""

from __future__ import annotations

import http.client
import json
import os
import threading
import time
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tests.fakes.collection_node import (
    FakeNode,
    apply,
    crash_loops,
    run,
    wait_static_pods,
)


@pytest.fixture
def addons_dir(tmp_path: Path) -> Path:
    """Return a directory of manifests."""
    directory = tmp_path / "addons"
    (directory / "gateway").mkdir(parents=True)
    (directory / "dns.yaml").write_text("kind: ConfigMap\n", encoding="ascii")
    return directory


def test_apply_module_reports_only_created_and_configured_objects(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    output = "namespace/a unchanged\nconfigmap/b configured\nsecret/c created\n"
    node.answers = {"kubectl": (0, output, "")}
    report = run(apply, node, folder=str(addons_dir), timeout=1)
    assert report == {"changed": True, "changed_objects": ["configmap/b", "secret/c"]}
    node.answers = {"kubectl": (0, "namespace/a unchanged\n", "")}
    assert run(apply, node, folder=str(addons_dir), timeout=1) == {
        "changed": False,
        "changed_objects": [],
    }
    node.check_mode = True
    node.answers = {"kubectl": (0, "configmap/b configured (server dry run)\n", "")}
    assert run(apply, node, folder=str(addons_dir), timeout=1)["changed_objects"] == ["configmap/b"]
    assert "--dry-run=server" in node.ran[0]


def test_apply_module_does_not_wait_for_a_missing_api_server_in_check_mode(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(apply, "API_SERVER", tmp_path / "kube-apiserver.yaml")
    node.check_mode = True
    report = run(apply, node, folder="/x", timeout=-1)
    assert report == {"changed": True, "changed_objects": []}


def test_apply_module_applies_crds_first(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, custom resources are rejected and everything is applied twice."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    crd_file = addons_dir / "gateway" / "kinds.yaml"
    crd_file.write_text("---\nkind: CustomResourceDefinition\n", encoding="ascii")
    as_json = addons_dir / "kinds.json"
    as_json.write_text('{\n  "kind": "CustomResourceDefinition"\n}', encoding="ascii")
    run(apply, node, folder=str(addons_dir), timeout=1)
    files = [[arg for arg in argv if arg.startswith("--filename")] for argv in node.ran]
    first, then = [f"--filename={path}" for path in (crd_file, as_json)], addons_dir / "dns.yaml"
    assert files == [first, [f"--filename={then}"]]


def test_apply_module_applies_all_manifests_together_if_the_crd_files_fail(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An operator's manifest can contain CRDs and need a namespace from another file."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    operator = addons_dir / "operator.yaml"
    operator.write_text("kind: CustomResourceDefinition\n---\nkind: Deployment\n", encoding="ascii")
    ran: list[list[str]] = []
    results = iter(
        [(1, "crd/a created\n", 'namespaces "a" not found'), (0, "namespace/a created\n", "")]
    )
    monkeypatch.setattr(node, "run_command", lambda argv: (ran.append(argv), next(results))[1])
    report = run(apply, node, folder=str(addons_dir), timeout=1)
    assert report["changed_objects"] == ["crd/a", "namespace/a"]
    assert ran[1][-3:] == ["-R", "-f", str(addons_dir)]


def test_apply_module_retries_a_custom_resource_whose_crd_is_not_served_yet(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It retries even if the first attempt on a busy node used the entire timeout."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    monkeypatch.setattr(apply, "APPLY_SECONDS", 0)
    results = iter(
        [
            (1, "service/a created\n", 'no matches for kind "GatewayClass"'),
            (0, "service/a unchanged\ngatewayclass/a created\n", ""),
        ]
    )
    monkeypatch.setattr(node, "run_command", lambda _: next(results))
    report = run(apply, node, folder=str(addons_dir), timeout=1)
    assert report["changed_objects"] == ["service/a", "gatewayclass/a"]


def test_apply_module_scales_the_request_timeout_by_the_timeout_multiplier(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A slow API server never finishes a request that is cancelled too early."""
    timeouts: list[int] = []

    def connect(*_: Any, timeout: int, **__: Any) -> None:
        timeouts.append(timeout)
        raise OSError("no answer")

    monkeypatch.setattr(apply.http.client, "HTTPSConnection", connect)
    with pytest.raises(OSError, match="no answer"):
        run(apply, node, folder=str(addons_dir), timeout=0, patience=10)
    assert timeouts == [50]


def test_apply_module_uses_the_server_option(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The API server may not listen on the loopback address of the other IP family."""
    addresses: list[tuple[str, int]] = []

    def ready(server: http.client.HTTPSConnection) -> str:
        addresses.append((server.host, server.port))
        return ""

    monkeypatch.setattr(apply, "readiness_error", ready)
    run(apply, node, folder=str(addons_dir), timeout=1, server="https://[::1]:6443")
    assert addresses == [("::1", 6443)]
    assert "--server=https://[::1]:6443" in node.ran[0]


class FakeApiServer:
    """A fake API server that stores Nodes and records write requests."""

    def __init__(self, **nodes: dict[str, Any]) -> None:
        self.nodes = nodes
        self.sent: list[tuple[str, str, Any]] = []
        self.errors: list[int] = []

    def request(
        self, _server: object, method: str, path: str, body: dict[str, Any] | None = None
    ) -> tuple[int, dict[str, Any]]:
        """Replace the apply module's request function."""
        name = path.rpartition("/")[2]
        if method == "GET":
            return (200, self.nodes[name]) if name in self.nodes else (404, {})
        self.sent.append((method, path, body))
        return (self.errors.pop(0), {"message": "later"}) if self.errors else (200, {})


def node_object(taints: list[dict[str, str]], **annotations: str) -> dict[str, Any]:
    """Return a Node object."""
    metadata = {"resourceVersion": "7", "annotations": annotations}
    return {"metadata": metadata, "spec": {"taints": taints}}


TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}


def run_apply_with_nodes(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, api: FakeApiServer
) -> dict[str, Any]:
    """Run labtool.node.apply for m1 and m2."""
    control_plane_nodes = [
        {"metadata": {"name": n}, "spec": {"taints": [TAINT]}} for n in ("m1", "m2")
    ]
    (tmp_path / "masters.json").write_text(
        json.dumps({"items": control_plane_nodes}), encoding="utf-8"
    )
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    monkeypatch.setattr(apply, "request", api.request)
    monkeypatch.setattr(apply, "POLL_SECONDS", 0)
    return run(
        apply, node, folder=str(addons_dir), timeout=1, masters=str(tmp_path / "masters.json")
    )


def test_apply_module_does_not_restore_a_removed_control_plane_taint(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A control-plane Node is labelled and tainted only once, when it joins."""
    known = node_object([], **{apply.ANNOTATION: "unix:///run/containerd/containerd.sock"})
    api = FakeApiServer(m1=known, m2=known)
    assert run_apply_with_nodes(node, monkeypatch, tmp_path, api)["changed"] is False
    assert api.sent == []


def test_apply_module_does_not_taint_a_node_again_after_kubeadm_upgrade(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """kubeadm removes the annotation, but the label still shows that the Node was marked."""
    known = node_object([])
    known["metadata"]["labels"] = {TAINT["key"]: ""}
    api = FakeApiServer(m1=known, m2=known)
    assert run_apply_with_nodes(node, monkeypatch, tmp_path, api)["changed"] is False
    assert api.sent == []


def test_apply_module_marks_no_nodes_if_the_node_list_is_missing(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A lab from an earlier release has no list if a playbook only updates its DNS servers."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    missing = str(tmp_path / "nothing.json")
    assert (
        run(apply, node, folder=str(addons_dir), timeout=1, masters=missing)["changed_objects"]
        == []
    )


def test_apply_module_marks_new_control_plane_nodes_and_keeps_their_other_taints(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The Node may not be registered yet, and conflicts are retried."""
    not_ready = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
    api = FakeApiServer(m2=node_object([not_ready]))
    api.errors = [503, 409]
    report = run_apply_with_nodes(node, monkeypatch, tmp_path, api)
    assert report["changed_objects"] == ["node/m1", "node/m2"]
    assert [method for method, *_ in api.sent] == ["POST", "POST", "POST", "PATCH"]
    change = api.sent[-1][2]
    assert change["spec"]["taints"] == [not_ready, TAINT]
    assert change["metadata"]["resourceVersion"] == "7"


def pod_log(directory: Path, component: str, start: int, timestamp: str, message: str) -> Path:
    """Write a minute-old containerd log for one start of a static pod."""
    path = directory / "pods" / f"kube-system_{component}-m1_0" / component / f"{start}.log"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{timestamp} stderr F {message}\n", encoding="utf-8")
    os.utime(path, (time.time() - 60 + start,) * 2)
    return path


def exit_api_server(node: FakeNode, directory: Path, start: int) -> str:
    """Let the API server exit about a minute ago. The kubelet keeps only this container."""
    labels = {"pod.namespace": "kube-system", "pod.name": "kube-apiserver-m1", "pod.uid": "0"}
    labels["container.name"] = "kube-apiserver"
    created = time.time() - 60 + start
    container = {
        "id": str(start),
        "state": "CONTAINER_EXITED",
        "createdAt": str(int(created * 1e9)),
        "metadata": {"attempt": start},
        "labels": {f"io.kubernetes.{key}": value for key, value in labels.items()},
    }
    finished = time.strftime("%Y-%m-%dT%H:%M:%S.123456789Z", time.gmtime(created + 1))
    log = pod_log(directory, "kube-apiserver", start, finished, "no such gate")
    log.with_stem(str(start - 1)).unlink(missing_ok=True)
    status = {"exitCode": 1, "finishedAt": finished, "logPath": str(log)}
    node.answers["crictl ps -a"] = (0, json.dumps({"containers": [container]}), "")
    node.answers["crictl inspect"] = (0, json.dumps({"status": status}), "")
    return "connection refused"


@pytest.fixture
def _no_crash_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(apply, "POLL_SECONDS", 0)
    monkeypatch.setattr(apply, "CRASH_CHECK_SECONDS", 0)
    monkeypatch.setattr(crash_loops, "PERMANENT_LIMITS", (2, 0))


@pytest.mark.usefixtures("_no_crash_delay")
def test_apply_module_fails_early_if_the_api_server_is_in_a_crash_loop(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    starts = [2, 1, 0]
    monkeypatch.setattr(
        apply, "readiness_error", lambda _: exit_api_server(node, tmp_path, starts.pop())
    )
    report = run(apply, node, folder=str(addons_dir), timeout=60)
    assert report["msg"] == "kube-apiserver keeps exiting"
    assert report["last_log_lines"] == ["no such gate"]
    assert not starts


def test_wait_static_pods_can_skip_a_pod_that_a_later_role_corrects(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(
        wait_static_pods, "readiness_error", lambda *_: exit_api_server(node, tmp_path, 5)
    )
    pod = {"name": "kube-apiserver"}
    assert run(wait_static_pods, node, pods=[pod], timeout=0)["failed"]
    assert "failed" not in run(
        wait_static_pods, node, pods=[{**pod, "skip_if_failing": True}], timeout=0
    )


@pytest.mark.parametrize(
    ("state", "restarts"),
    [
        ({"log": ["leaderelection lost"], "restarts": 1, "failing": False}, 1),
        ({"log": ["leaderelection lost"], "restarts": 0, "failing": False}, 0),
        ({"log": ["unknown flag"], "restarts": 1, "failing": True}, 0),
        ({"log": [], "restarts": 1, "failing": False}, 0),
    ],
)
def test_kubelet_restarts_once_to_end_the_backoff_after_a_temporary_error(
    node, monkeypatch, state, restarts
):
    errors = iter(["not running"] * 3 + [""])
    monkeypatch.setattr(wait_static_pods, "readiness_error", lambda *_: next(errors))
    monkeypatch.setattr(wait_static_pods, "POLL_SECONDS", 0)
    monkeypatch.setattr(crash_loops, "check", lambda _, names, to: to.update({names[1]: state}))
    run(wait_static_pods, node, pods=[{"name": "kube-scheduler", "skip_backoff": True}], timeout=60)
    assert node.ran.count(["systemctl", "restart", "kubelet.service"]) == restarts


@pytest.mark.usefixtures("_no_crash_delay")
@pytest.mark.parametrize("fixed", ["manifests/kube-apiserver.yaml", "policy.yaml"])
def test_crashes_before_a_fix_are_not_a_crash_loop(
    node: FakeNode, tmp_path: Path, fixed: str
) -> None:
    manifest, policy = tmp_path / "manifests/kube-apiserver.yaml", tmp_path / "policy.yaml"
    manifest.parent.mkdir()
    manifest.write_text(f"    - --audit-policy-file={policy}\n", encoding="utf-8")
    policy.touch()
    for file in (manifest, policy):
        os.utime(file, (time.time() - 100,) * 2)
    states: dict[str, Any] = {}

    def crash(start: int) -> bool:
        exit_api_server(node, tmp_path, start)
        states.update(crash_loops.observe(["kube-apiserver"], states, 1))
        return bool(states["kube-apiserver"]["looping"])

    assert [crash(1), crash(2)] == [False, True]
    os.utime(tmp_path / fixed, (time.time() - 50,) * 2)
    assert not crash(2)
    assert [crash(20), crash(21)] == [False, True]


@pytest.mark.usefixtures("_no_crash_delay")
def test_apply_module_fails_early_if_the_kubelet_is_in_a_crash_loop(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """It starts no static pods, so there are no pod logs to report."""
    (tmp_path / "config.yaml").touch()
    restarts = iter(range(5))

    def exit_kubelet(_: object) -> str:
        unit = f"NRestarts={next(restarts)}\nSubState=auto-restart\nExecMainStatus=2\n"
        unit += f"ExecMainStartTimestampMonotonic={time.monotonic_ns() // 1000}\n"
        node.answers["systemctl show"] = (0, unit, "")
        return "connection refused"

    monkeypatch.setattr(apply, "readiness_error", exit_kubelet)
    node.answers["journalctl"] = (
        0,
        "I1201 a\npanic: unrecognized feature gate\n\ngoroutine 1\n",
        "",
    )
    report = run(apply, node, folder=str(addons_dir), timeout=60)
    assert report["msg"] == "kubelet keeps exiting"
    assert report["last_log_lines"] == ["panic: unrecognized feature gate"]


def test_wait_static_pods_requires_a_container_from_the_current_manifest(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    manifest = tmp_path / "etcd.yaml"
    manifest.touch()
    written = manifest.stat().st_mtime
    pods = [{"name": "etcd", "health": "http://127.0.0.1:2381/readyz"}]

    def running(created: float) -> None:
        rows = {"containers": [{"createdAt": str(int(created * 1e9))}]}
        node.answers = {"crictl": (0, json.dumps(rows), "")}

    monkeypatch.setattr(
        wait_static_pods, "health_error", lambda url, _seconds: "" if "2381" in url else url
    )
    running(written + 1)
    assert run(wait_static_pods, node, pods=pods, timeout=0) == {"changed": False, "waited": []}
    running(written - 1)
    report = run(wait_static_pods, node, pods=pods, timeout=-1)
    assert report["failed"] is True
    assert "etcd is not running, or still uses the previous manifest" in report["msg"]
    # After a reverted change, an older container matches the manifest.
    manifest.write_text("    command:\n    - etcd\n    - --a=b\n    image: x\n", encoding="utf-8")
    os.utime(manifest, (written - 60,) * 2)
    container = {
        "createdAt": str(int((written - 90) * 1e9)),
        "id": "c1",
        "image": {"image": "sha256:1"},
    }
    rows = {"containers": [container]}
    inspected = json.dumps({"info": {"pid": 7}})
    node.answers = {"crictl ps": (0, json.dumps(rows), ""), "crictl inspect": (0, inspected, "")}
    (tmp_path / "7").mkdir()
    for line, waited in (("etcd\0--a=b\0", []), ("etcd\0--a=c\0", ["etcd"])):
        (tmp_path / "7" / "cmdline").write_text(line, encoding="utf-8")
        report = run(wait_static_pods, node, pods=pods, timeout=-1)
        assert report.get("waited", ["etcd"]) == waited
    # A container with the same command but another image is outdated.
    (tmp_path / "7" / "cmdline").write_text("etcd\0--a=b\0", encoding="utf-8")
    container["image"] = {"image": "sha256:1", "userSpecifiedImage": "y"}
    node.answers["crictl ps"] = (0, json.dumps(rows), "")
    assert "previous manifest" in run(wait_static_pods, node, pods=pods, timeout=-1)["msg"]
    monkeypatch.setattr(wait_static_pods, "POLL_SECONDS", 0)
    monkeypatch.setattr(crash_loops, "check", lambda *_: running(written + 1))
    assert run(wait_static_pods, node, pods=pods, timeout=60)["waited"] == ["etcd"]


def test_apply_module_timeout_includes_the_readiness_error_and_pod_logs(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(apply, "readiness_error", lambda _: "[-]etcd failed")
    pod_log(tmp_path, "etcd", 0, "2026-01-01T00:00:00.0Z", "etcd: no leader")
    report = run(apply, node, folder="/x", timeout=-1)
    assert report["msg"].endswith("-1 s waiting for the local API server: [-]etcd failed")
    assert "etcd: no leader" in report["last_log_lines"]


def test_apply_module_fails_with_the_error_of_a_rejected_manifest(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    monkeypatch.setattr(apply, "APPLY_SECONDS", -1)
    node.answers = {"kubectl": (1, "", "error: unknown field spec.replica\n")}
    report = run(apply, node, folder=str(addons_dir), timeout=1)
    assert report["msg"] == "kubectl apply failed: error: unknown field spec.replica"


def test_apply_module_does_not_print_a_rejected_patch(
    node: FakeNode, addons_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The patch may contain the data of a Secret."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "")
    monkeypatch.setattr(apply, "APPLY_SECONDS", -1)
    stderr = (
        "Error from server (Invalid): error when applying patch:\n"
        '{"data":{"token-secret":"c2VjcmV0"}}\n'
        'to:\nResource: "/v1, Resource=secrets"\nfor: "kubeadm.yaml": field is immutable\n'
    )
    node.answers = {"kubectl": (1, "", stderr * 2)}
    message = run(apply, node, folder=str(addons_dir), timeout=1)["msg"]
    assert "c2VjcmV0" not in message
    assert message.count("field is immutable") == 2


def test_static_pod_health_check_ignores_proxy_variables(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """/etc/environment can set a proxy for every login, often without no_proxy."""
    for name in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")  # a closed port
    monkeypatch.delenv("no_proxy", raising=False)
    monkeypatch.delenv("NO_PROXY", raising=False)
    with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/"
        assert wait_static_pods.health_error(url, 5) == ""
        server.shutdown()
    assert "refused" in wait_static_pods.health_error(url, 5)
