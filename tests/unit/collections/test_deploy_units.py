"""Tests how labtool.node.deploy restarts units and static pods, and runs commands."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from ansible.executor.module_common import NEW_STYLE_PYTHON_MODULE_RE, REPLACER_JSONARGS

from labtool.model.render import NodeFile
from tests.fakes.collection_node import (
    PLUGINS,
    RUNNING,
    WANTS_LINK,
    FakeNode,
    comments,
    deploy_action,
    kubelet,
    pack,
    records,
    run_deploy,
    static_pods,
    systemd,
)

STOPPED = (3, "inactive\n", "")


def test_deploy_enables_and_starts_a_stopped_unit_once(node: FakeNode, tmp_path: Path) -> None:
    node.answers = {"systemctl is-active": STOPPED}
    (tmp_path / WANTS_LINK).unlink()
    unit = {"name": "a.service", "restart_on": [str(tmp_path)]}
    report = run_deploy(node, [NodeFile(str(tmp_path / "y"))], units=[unit])
    assert report["changed"] is True
    assert report["changed_units"] == ["a.service"]
    assert ["systemctl", "enable", "-q", "--no-reload", "a.service"] in node.ran
    assert ["systemctl", "start", "a.service"] in node.ran
    node.answers = {"systemctl is-active": RUNNING}
    (tmp_path / WANTS_LINK).touch()
    report = run_deploy(node, [NodeFile(str(tmp_path / "y"))], units=[unit])
    assert report == {"changed": False, "changed_paths": [], "changed_units": []}
    assert [argv[1] for argv in node.ran] == ["is-active"]


def test_deploy_enables_a_running_but_disabled_unit(node: FakeNode, tmp_path: Path) -> None:
    """systemd caches the unit file state, so it must also reload."""
    node.answers = {"systemctl is-active": RUNNING}
    (tmp_path / WANTS_LINK).unlink()
    assert run_deploy(node, [], units=[{"name": "a.service"}])["changed_units"] == ["a.service"]
    assert node.ran[:2] == [
        ["systemctl", "enable", "-q", "--no-reload", "a.service"],
        ["systemctl", "daemon-reload"],
    ]


def test_deploy_restarts_a_unit_only_when_its_own_files_change(
    node: FakeNode, tmp_path: Path
) -> None:
    node.answers = {"systemctl is-active": RUNNING}
    unit = {"name": "a.service", "restart_on": [str(tmp_path / "a")]}
    files = [NodeFile(str(tmp_path / "a"), b"1"), NodeFile(str(tmp_path / "b"), b"1")]
    run_deploy(node, files, units=[unit])
    files[1] = NodeFile(str(tmp_path / "b"), b"2")
    assert run_deploy(node, files, units=[unit])["changed_units"] == []
    files[0] = NodeFile(str(tmp_path / "a"), b"2")
    assert run_deploy(node, files, units=[unit])["changed_units"] == ["a.service"]
    assert ["systemctl", "restart", "a.service"] in node.ran
    files[0] = NodeFile(str(tmp_path / "a"), b"3")
    run_deploy(node, files, units=[unit | {"reloads": True}])
    assert ["systemctl", "reload-or-restart", "a.service"] in node.ran
    drop_in = tmp_path / "units/a.service.d/mine.conf"
    unit |= {"reloads": True, "restart_on": [str(tmp_path / "units/a.service")]}
    run_deploy(node, [*files, NodeFile(str(drop_in), b"1")], units=[unit])
    assert ["systemctl", "restart", "a.service"] in node.ran


@pytest.mark.parametrize(
    ("old", "new", "replaced"),
    [
        (b"# old\na: 1\n", b"# new\n\n  # more\na: 1\n", False),
        (b"a: |\n  x\n# old\nb: 1\n", b"a: |\n  x\n# new\nb: 1\n", False),
        (b"# old\na: 1\n", b"# new\na: 2\n", True),
        (b"a: x#old\n", b"a: x#new\n", True),
        (b"#!/bin/sh\n", b"#!/bin/bash\n", True),
        (b"a: |-\n  # old\n", b"a: |-\n  # new\n", True),
        (b"- >\n  x\n\n  # old\n", b"- >\n  x\n\n  # new\n", True),
    ],
)
@pytest.mark.parametrize("recorded_content", [True, False], ids=["record", "record of 0.1"])
def test_comment_only_template_change_restarts_nothing(  # noqa: PLR0913
    node, tmp_path, old, new, replaced, *, recorded_content
):
    node.answers = {"systemctl is-active": RUNNING}
    path = tmp_path / "a"
    units = [{"name": "a.service", "restart_on": [str(path)]}]
    run_deploy(node, [NodeFile(str(path), old)], units=units)
    if not recorded_content:
        (entry,) = records.load("role")["files"]
        del entry["content"]
        records.save("role", [entry], ["a.service"], {})
    report = run_deploy(node, [NodeFile(str(path), new)], units=units)
    assert report["changed_units"] == (["a.service"] if replaced else [])
    assert path.read_bytes() == (new if replaced else old)
    assert not any(map(records.is_modified, records.load("role")["files"]))


def test_comment_only_template_change_leaves_a_manual_edit_in_place(node, tmp_path):
    path = tmp_path / "a"
    run_deploy(node, [NodeFile(str(path), b"# old\na: 1\n")])
    path.write_bytes(b"# mine\na: 2\n")
    assert not run_deploy(node, [NodeFile(str(path), b"# new\na: 1\n")], keep_edits=True)["changed"]
    assert path.read_bytes() == b"# mine\na: 2\n"


def test_changed_comment_in_a_template_override_reaches_the_node(node, tmp_path):
    path = tmp_path / "a"
    for content in (b"# old\n", b"# new\n"):
        run_deploy(node, [NodeFile(str(path), content, overridden=True)])
        assert path.read_bytes() == content


@pytest.mark.parametrize(("policy", "replaced"), [(b"# new\na: 1\n", False), (b"a: 2\n", True)])
def test_static_pod_digest_changes_only_with_the_meaning_of_its_files(
    node, tmp_path, monkeypatch, policy, replaced
):
    manifest = tmp_path / "manifests/pod.yaml"
    monkeypatch.setattr(comments, "MANIFESTS", manifest.parent)
    for digest, content in ((b"1", b"# old\na: 1\n"), (b"2", policy), (b"2", policy)):
        pod = NodeFile(str(manifest), b"labtool/config: " + digest)
        run_deploy(node, [pod, NodeFile(str(tmp_path / "policy"), content)])
    assert manifest.read_bytes() == (b"labtool/config: 2" if replaced else b"labtool/config: 1")


def test_deploy_waits_for_a_restarted_kubelet_to_sync_its_pods(
    node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only a control-plane node can query the kubelet. A timeout is not an error."""
    unit = {"name": "kubelet.service", "restart_on": [str(tmp_path)], "adopts": True}
    node.answers = {"systemctl is-active": RUNNING}
    answers = iter([False, False, True])
    queries = []
    monkeypatch.setattr(kubelet, "has_synced", lambda *_: queries.append(1) or next(answers))
    run_deploy(node, [NodeFile(str(tmp_path / "config"), b"1")], units=[unit])
    assert queries == []  # a worker has no such certificate
    (tmp_path / "client.crt").touch()
    run_deploy(node, [NodeFile(str(tmp_path / "config"), b"1")], units=[unit])
    assert queries == []  # nothing changed
    run_deploy(node, [NodeFile(str(tmp_path / "config"), b"2")], units=[unit])
    assert len(queries) == 3
    monkeypatch.setattr(kubelet, "SYNC_SECONDS", -1)
    monkeypatch.setattr(kubelet, "has_synced", lambda *_: False)
    report = run_deploy(node, [NodeFile(str(tmp_path / "config"), b"3")], units=[unit])
    assert report["changed_units"] == ["kubelet.service"]


@pytest.mark.parametrize(
    ("config", "flags", "user_flags", "expected"),
    [
        (None, None, None, "localhost:10250"),
        ("healthzPort: 1\n", "--healthz-port=1 --healthz-bind-address=::1", "", "localhost:10250"),
        ("", "--port=1 --v=2 --port 11250", "", "localhost:11250"),
        ("", "--address=10.0.0.1", "", "10.0.0.1:10250"),
        ("", "--address=fd00::1", "", "[fd00::1]:10250"),
        ("address: 10.0.0.1\n", "--address=::", "", "localhost:10250"),
        ('address: "10.0.0.1"\nport: 1\n', "", "", "10.0.0.1:1"),
        ("port: 1\n", "--port=2", "--port=3", "localhost:3"),
    ],
)
def test_deploy_pods_url_uses_the_configured_kubelet_address_and_port(  # noqa: PLR0913, PLR0917
    tmp_path, monkeypatch, config, flags, user_flags, expected
):
    monkeypatch.setattr(kubelet, "CONFIG", tmp_path / "config")
    monkeypatch.setattr(kubelet, "FLAG_FILES", (tmp_path / "flags", tmp_path / "default"))
    if config is not None:
        (tmp_path / "config").write_text(config)
        (tmp_path / "flags").write_text(f'KUBELET_KUBEADM_ARGS="{flags}"\n')
        (tmp_path / "default").write_text(f"KUBELET_EXTRA_ARGS={user_flags}\n# --port=9\n")
    assert kubelet.pods_url() == f"https://{expected}/pods"


def test_deploy_repeats_a_failed_restart_once_and_does_not_mistake_it_for_an_edit(node, tmp_path):
    path = tmp_path / "config"
    units = [{"name": "a.service", "restart_on": [str(path)]}]
    node.answers = {"systemctl is-active": RUNNING, "systemctl show": (0, "first", "")}
    run_deploy(node, [NodeFile(str(path), b"1")], units=units)
    node.answers["systemctl restart"] = (1, "", "failed")
    for content in (b"2", b"3"):
        files = [NodeFile(str(path), content)]
        assert run_deploy(node, files, units=units, keep_edits=True)["failed"]
    assert path.read_bytes() == b"3"
    assert not (records.RECORDS / "backups").exists()
    del node.answers["systemctl restart"]
    assert run_deploy(node, files, units=units)["changed_units"] == ["a.service"]
    assert run_deploy(node, files, units=units)["changed"] is False


@pytest.mark.parametrize(("invocation", "restarted"), [("first", ["a.service"]), ("second", [])])
def test_unit_moved_from_watch_to_units_option_restarts_only_if_handler_did_not_run(
    node, tmp_path, invocation, restarted
):
    """Existing labs have the records of roles that used `watch`."""
    files = [NodeFile(str(tmp_path / "config"), b"1")]
    node.answers = {"systemctl is-active": RUNNING, "systemctl show": (0, "first", "")}
    run_deploy(node, files, watch={"a.service": [str(tmp_path)]})
    node.answers["systemctl show"] = (0, invocation, "")
    units = [{"name": "a.service", "restart_on": [str(tmp_path)]}]
    assert run_deploy(node, files, units=units)["changed_units"] == restarted
    assert (["systemctl", "restart", "a.service"] in node.ran) is bool(restarted)


def test_deploy_neither_starts_an_enable_only_unit_nor_expects_it_to_run(node, tmp_path):
    node.answers = {"systemctl is-active": STOPPED}
    (tmp_path / WANTS_LINK).unlink()
    run_deploy(node, [], units=[{"name": "a.service", "enable_only": True}])
    assert [argv[1] for argv in node.ran] == ["enable", "daemon-reload"]
    assert records.load("role")["units"] == []


def test_deploy_check_mode_reports_units_without_changing_them(node, tmp_path):
    node.answers, node.check_mode = {"systemctl is-active": STOPPED}, True
    (tmp_path / WANTS_LINK).unlink()
    assert run_deploy(node, [], units=[{"name": "a.service"}])["changed_units"] == ["a.service"]
    assert [argv[1] for argv in node.ran] == ["is-active"]
    assert not records.RECORDS.exists()


def test_deploy_runs_as_a_single_script_with_only_the_standard_library(tmp_path):
    """If the module imported module_utils, Ansible would wrap it and load AnsibleModule."""
    source = (PLUGINS / "modules/deploy.py").read_bytes()
    assert not NEW_STYLE_PYTHON_MODULE_RE.search(source)
    path = str(tmp_path / "config")
    arguments = {
        "name": tmp_path.name,
        "payload": pack([NodeFile(path)]),
        "absent": [],
        "units": [],
    }
    arguments |= {"package": deploy_action.pack_package()}
    flags = {"_ansible_check_mode": True, "_ansible_diff": False}
    script = source.replace(REPLACER_JSONARGS, json.dumps(arguments | flags).encode())
    output = subprocess.check_output([sys.executable, "-I", "-S"], input=script, timeout=20)
    assert json.loads(output)["changed_paths"] == [path]


def test_deploy_runs_its_first_commands_only_until_a_deployment_succeeds(
    node: FakeNode, tmp_path: Path
) -> None:
    """They never run again, so that data which is lost later is not recreated."""
    files = [NodeFile(str(tmp_path / "manifest"), b"1")]
    seed = ["seed", "--name=m1"]
    node.answers = {"seed": (1, "", "no snapshot")}
    assert "seed failed: no snapshot" in run_deploy(node, files, first=[seed])["msg"]
    assert not (tmp_path / "manifest").exists()
    node.answers = {}
    run_deploy(node, files, first=[seed])
    assert node.ran == [seed]
    files[0] = NodeFile(str(tmp_path / "manifest"), b"2")
    run_deploy(node, files, first=[seed])
    assert node.ran == []


def test_deploy_runs_its_before_commands_ahead_of_replacing_matching_files(
    node: FakeNode, tmp_path: Path
) -> None:
    """They do not run in the first deployment, or for other files."""
    files = [NodeFile(str(tmp_path / "manifest"), b"1")]
    yields = {"argv": ["yield"], "when_changed": str(tmp_path), "before": True}
    other = {"argv": ["other"], "when_changed": "/nowhere", "before": True}
    after = {"argv": ["after"], "when_changed": str(tmp_path)}
    node.answers = {"yield": (1, "", "not now")}
    run_deploy(node, files, commands=[yields, other, after])
    assert node.ran == [["after"]]
    files[0] = NodeFile(str(tmp_path / "manifest"), b"2")
    assert (
        "yield failed: not now" in run_deploy(node, files, commands=[yields, other, after])["msg"]
    )
    assert (tmp_path / "manifest").read_bytes() == b"1"
    node.answers = {}
    run_deploy(node, files, commands=[yields, other, after])
    assert node.ran == [["yield"], ["after"]]


def test_deploy_stops_old_static_pod_before_replacing_its_manifest(
    node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The module waits for the pod's cgroup to disappear, up to a timeout."""
    manifest, group = tmp_path / "etcd.yaml", tmp_path / "memory" / "kubepods" / "pod1"
    for name, path in (("MANIFESTS", tmp_path), ("CGROUPS", tmp_path), ("PROC", tmp_path)):
        monkeypatch.setattr(static_pods, name, path)
    (tmp_path / "7").mkdir()
    (tmp_path / "7" / "cgroup").write_text("4:memory:/kubepods/pod1/abc\n0::/\n")
    group.mkdir(parents=True)
    node.answers = {"pidof": (0, "7 8", ""), "crictl ps": (0, "c1", "")}
    run_deploy(node, [NodeFile(str(manifest), b"1")])
    run_deploy(node, [NodeFile(str(manifest), b"1")])
    assert node.ran == []
    seen: list[bool] = []

    def wait(_: float) -> None:
        seen.append(manifest.exists())
        if len(seen) == 3:
            group.rmdir()

    monkeypatch.setattr(static_pods.time, "sleep", wait)
    assert run_deploy(node, [NodeFile(str(manifest), b"2")])["changed_paths"] == [str(manifest)]
    assert ["crictl", "stop", "-t", "3", "c1"] in node.ran
    assert seen == [False] * 4
    assert manifest.read_bytes() == b"2"
    group.mkdir()
    seen.clear()
    monkeypatch.setattr(static_pods, "STOP_SECONDS", -1)
    run_deploy(node, [NodeFile(str(manifest), b"3")])
    assert seen == [False]


def test_deploy_removes_static_pod_directly_if_the_kubelet_has_not_synced(
    node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such a kubelet stops no pods. It is stopped, and restarted with the new manifests."""
    manifest, client = tmp_path / "kube-apiserver.yaml", tmp_path / "client.crt"
    monkeypatch.setattr(static_pods, "MANIFESTS", tmp_path)
    monkeypatch.setattr(kubelet, "has_synced", lambda *_: False)
    client.touch()
    run_deploy(node, [NodeFile(str(manifest), b"1")])
    assert node.ran == []
    node.answers = {"crictl pods": (0, "p1 p2", ""), "systemctl is-active": RUNNING}
    run_deploy(node, [NodeFile(str(manifest), b"2")])
    assert manifest.read_bytes() == b"2"
    _, stop, pods, remove, start = node.ran
    assert (stop[1], start[1]) == ("stop", "start")
    assert pods[-1] == "^(kube-apiserver)-"
    assert remove == ["crictl", "rmp", "-f", "p1", "p2"]
    # An upgrade keeps the kubelet stopped until all manifests are written.
    node.answers["systemctl is-active"] = (3, "inactive", "")
    run_deploy(node, [NodeFile(str(manifest), b"3")])
    assert start not in node.ran


def test_next_run_completes_an_interrupted_deployment(node: FakeNode, tmp_path: Path) -> None:
    """The files are already correct, but the unit still runs with the old ones."""
    unit = {"name": "a.service", "restart_on": [str(tmp_path)]}
    files = [NodeFile(str(tmp_path / "y"), b"1")]
    command = {"argv": ["sysctl", "--system"], "when_changed": str(tmp_path)}
    node.answers = {"systemctl is-active": RUNNING, "sysctl": (1, "", "no such key")}
    report = run_deploy(node, files, units=[unit], commands=[command])
    assert report["failed"]
    assert "sysctl failed: no such key" in report["msg"]
    node.answers = {"systemctl is-active": RUNNING}
    report = run_deploy(node, files, units=[unit], commands=[command])
    assert ["sysctl", "--system"] in node.ran
    assert report["changed_units"] == ["a.service"]
    assert run_deploy(node, files, units=[unit], commands=[command])["changed"] is False


def test_deploy_takes_files_option_passes_existing_changed_paths_to_the_command(
    node: FakeNode, tmp_path: Path
) -> None:
    """sysctl loads only the changed files, and cannot load a deleted one."""
    files = [NodeFile(str(tmp_path / name), b"1") for name in ("a.conf", "b.conf")]
    load = {"argv": ["sysctl", "--load"], "when_changed": f"{tmp_path}/", "takes_files": True}
    run_deploy(node, files, commands=[load])
    assert node.ran == [["sysctl", "--load", *(file.path for file in files)]]
    run_deploy(node, files[:1], commands=[load])
    assert not (tmp_path / "b.conf").exists()
    assert node.ran == []


def test_changed_unit_file_triggers_daemon_reload(node: FakeNode, tmp_path: Path) -> None:
    files = [NodeFile(str(tmp_path / "units/b.service"), b"x")]
    node.check_mode = True
    run_deploy(node, files)
    assert node.ran == []
    node.check_mode = False
    run_deploy(node, files)
    assert node.ran == [["systemctl", "daemon-reload"]]


def test_deploy_reports_unit_failure_with_its_last_log_lines(node: FakeNode) -> None:
    node.answers = {
        "systemctl is-active": STOPPED,
        "systemctl start": (1, "", "Job for a.service failed"),
        "journalctl -u a.service": (0, "one\ntwo\n", ""),
    }
    report = run_deploy(node, [], units=[{"name": "a.service"}])
    assert report["failed"]
    assert report["msg"] == "systemctl start a.service failed: Job for a.service failed"
    assert report["last_log_lines"] == ["one", "two"]


def test_deploy_fails_if_a_unit_never_creates_its_wait_for_path(
    node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(systemd, "WAIT_SECONDS", 0)
    node.answers = {"systemctl is-active": STOPPED}
    socket = tmp_path / "socket"
    report = run_deploy(node, [], units=[{"name": "a.service", "wait_for": str(socket)}])
    assert report["msg"] == f"a.service did not create {socket} within 0 s"
