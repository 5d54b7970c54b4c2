"""Tests for the plugins of the labtool.node collection, run against a fake node."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import http.client
import importlib
import importlib.util
import io
import json
import os
import re
import subprocess
import sys
import threading
import time
import zlib
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import pytest
import yaml
from ansible.errors import AnsibleActionFail
from ansible.executor.module_common import NEW_STYLE_PYTHON_MODULE_RE, REPLACER_JSONARGS
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import EncryptedString
from ansible.template import Templar, trust_as_template

from labtool import process
from labtool.model.pki import Store
from labtool.model.plan.topology import Topology
from labtool.model.render import NodeFile
from labtool.paths import asset, collections_path
from labtool.provision.ansible import inventory

# Modules import the collection's module_utils from this path.
sys.path.append(str(collections_path()))
PLUGINS = collections_path() / "ansible_collections" / "labtool" / "node" / "plugins"


def load(kind: str, name: str) -> ModuleType:
    """Import a plugin from its file, as Ansible does."""
    spec = importlib.util.spec_from_file_location(
        f"labtool_{kind}_{name}", PLUGINS / kind / f"{name}.py"
    )
    assert spec is not None
    assert spec.loader is not None
    plugin = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(plugin)
    return plugin


deploy = load("modules", "deploy")
unchanged = load("modules", "unchanged")
apply = load("modules", "apply")
wait_static_pods = load("modules", "wait_static_pods")
crash_loops = wait_static_pods.crash_loops
commands, comments, deployed_files, kubelet, records, static_pods, steps, systemd = (
    importlib.import_module(
        f"ansible_collections.labtool.node.plugins.module_utils.deployment.{name}"
    )
    for name in (
        "commands",
        "comments",
        "files",
        "kubelet",
        "records",
        "static_pods",
        "steps",
        "systemd",
    )
)
hosts_file = load("module_utils", "hosts_file")
deploy_action = load("action", "deploy")
unchanged_action = load("action", "unchanged")
pack = deploy_action.pack


class ModuleExit(Exception):  # noqa: N818 - also raised on success
    """Raised in place of sys.exit when a module reports its result."""


# The link that makes systemd start a.service at boot.
WANTS_LINK = "units/multi-user.target.wants/a.service"


class FakeNode:
    """A fake node and AnsibleModule that records commands and the module's report.

    Attributes:
        answers: exit code, stdout and stderr by command prefix. The longest match wins.
        ran: the commands that the last module ran.
        hangs: a binary that always times out.
        masters: the path of the list of control-plane Nodes, which is empty by default.
    """

    def __init__(self) -> None:
        self.check_mode = False
        self.diff = False
        self.params: dict[str, Any] = {}
        self.answers: dict[str, tuple[int, str, str]] = {}
        self.ran: list[list[str]] = []
        self.hangs = ""
        self.masters = ""
        self.report: dict[str, Any] = {}

    def run_command(self, argv: list[str], *, check_rc: bool = False) -> tuple[int, str, str]:
        """Replace AnsibleModule.run_command."""
        del check_rc
        self.ran.append(argv)
        line = " ".join(argv)
        matching = [prefix for prefix in self.answers if line.startswith(prefix)]
        return self.answers[max(matching, key=len)] if matching else (0, "", "")

    def run(self, *argv: str, seconds: int | None = None) -> subprocess.CompletedProcess[str]:
        """Replace the `run` function of the modules that do not use AnsibleModule."""
        if argv[0] == self.hangs:
            raise subprocess.TimeoutExpired(argv, seconds or 0)
        return subprocess.CompletedProcess(argv, *self.run_command(list(argv)))

    def exit_json(self, **report: Any) -> None:
        """Replace AnsibleModule.exit_json."""
        self.report = report
        raise ModuleExit

    def fail_json(self, **report: Any) -> None:
        """Replace AnsibleModule.fail_json."""
        self.exit_json(failed=True, **report)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeNode:
    """Make every module use a fake node, with its records in a temporary directory."""
    node = FakeNode()
    for plugin in (apply, wait_static_pods):
        monkeypatch.setattr(plugin, "AnsibleModule", lambda **_: node)
    monkeypatch.setattr(crash_loops, "POD_LOGS", tmp_path / "pods")
    monkeypatch.setattr(crash_loops, "MANIFESTS", tmp_path / "manifests")
    monkeypatch.setattr(apply, "admin_tls_context", lambda: None)
    monkeypatch.setattr(apply, "API_SERVER", tmp_path)
    node.masters = str(tmp_path / "no-masters.json")
    Path(node.masters).write_text('{"items": []}', encoding="ascii")
    monkeypatch.setattr(wait_static_pods, "MANIFESTS", tmp_path)
    monkeypatch.setattr(wait_static_pods, "PROC", tmp_path)
    monkeypatch.setattr(deploy, "import_steps", lambda _: steps)
    monkeypatch.setattr(kubelet, "CLIENT_CERTIFICATE", tmp_path / "client.crt")
    for plugin in (commands, unchanged):
        monkeypatch.setattr(plugin, "run", node.run)
    for plugin in (records, unchanged):
        monkeypatch.setattr(plugin, "RECORDS", tmp_path / "records")
    for plugin in (systemd, unchanged):
        monkeypatch.setattr(plugin, "UNITS", tmp_path / "units")
    monkeypatch.setattr(unchanged, "DIGEST_FILE", tmp_path / "records" / "settled")
    (tmp_path / "units" / "multi-user.target.wants").mkdir(parents=True)
    (tmp_path / WANTS_LINK).touch()
    return node


def run(plugin: ModuleType, node: FakeNode, **params: Any) -> dict[str, Any]:
    """Run a module and return its report."""
    node.ran = []
    if plugin in {apply, wait_static_pods}:
        arguments = {"patience": 1, "server": "https://127.0.0.1:6443", "masters": node.masters}
        arguments["manifests"] = True
        node.params = {**arguments, **params}
        with pytest.raises(ModuleExit):
            plugin.main()
        return node.report
    flags = {"_ansible_check_mode": node.check_mode, "_ansible_diff": node.diff}
    arguments = json.dumps({**params, **flags})
    stdout = io.StringIO()
    with (
        mock.patch.object(plugin, "ARGUMENTS", arguments),
        contextlib.redirect_stdout(stdout),
        contextlib.suppress(SystemExit),
    ):
        plugin.main()
    report: dict[str, Any] = json.loads(stdout.getvalue())
    return report


def run_deploy(node: FakeNode, files: list[NodeFile], **more: Any) -> dict[str, Any]:
    """Run labtool.node.deploy."""
    lists: dict[str, Any] = {"absent": [], "units": [], "first": [], "commands": []}
    args = {
        "name": "role",
        "package": "",
        "backups": str(records.RECORDS / "backups"),
        **lists,
        **more,
    }
    report = run(deploy, node, payload=pack(files), **args)
    if unmerged := report.get("unmerged"):
        merged = deploy_action.merge_edits(unmerged, files, keep=more.get("keep_edits", False))
        report = run(deploy, node, payload=pack(files), merged=merged, **args)
    return report


def file_row(path: Path, content: bytes = b"a", mode: int = 0o600, **more: Any) -> dict[str, Any]:
    """Return a file entry in the format that the deploy module receives."""
    text = base64.b64encode(content).decode()
    return {"path": str(path), "mode": mode, "link": "", "once": False, "content": text, **more}


# -- files -------------------------------------------------------------------------------


def test_deploy_payload_hides_file_contents_and_round_trips() -> None:
    """Ansible would template the braces and log the keys."""
    files = [
        NodeFile("/a", b"\x00\xff{{ x }}", 0o600),
        NodeFile("/b", link="/a", once=True),
    ]
    packed = pack(files)
    assert "{{" not in packed
    rows = json.loads(zlib.decompress(base64.b64decode(packed)))
    assert [r["path"] for r in rows] == ["/a", "/b"]
    assert base64.b64decode(rows[0]["content"]) == files[0].content
    assert rows[0]["mode"] == 0o600
    assert rows[1]["link"] == "/a"
    assert rows[1]["once"] is True
    assert pack(files) == packed


def test_deploy_creates_parent_directories_and_is_idempotent(tmp_path: Path) -> None:
    row = file_row(tmp_path / "x" / "y", mode=0o640)
    assert deployed_files.write(row, check_mode=False) is True
    target = tmp_path / "x" / "y"
    assert target.read_bytes() == b"a"
    assert target.stat().st_mode & 0o7777 == 0o640
    before = target.stat()
    assert deployed_files.write(row, check_mode=False) is False
    assert target.stat() == before


@pytest.mark.parametrize("other", [{"content": b"b"}, {"mode": 0o644}])
def test_deploy_corrects_file_content_and_mode(other: dict[str, Any], tmp_path: Path) -> None:
    deployed_files.write(file_row(tmp_path / "y", **other), check_mode=False)
    assert deployed_files.write(file_row(tmp_path / "y"), check_mode=False) is True
    assert (tmp_path / "y").read_bytes() == b"a"
    assert (tmp_path / "y").stat().st_mode & 0o777 == 0o600


def test_deploy_keep_changed_option_skips_edited_and_deleted_files(
    tmp_path: Path, node: FakeNode
) -> None:
    """`labtool load` sets this option. The next run without it repairs the files."""
    files = [NodeFile(str(tmp_path / name), b"first", 0o600) for name in ("mine", "gone", "ours")]
    run_deploy(node, files)
    (tmp_path / "mine").write_text("my own")
    (tmp_path / "gone").unlink()
    later = [dataclasses.replace(file, content=b"later") for file in files]
    report = run_deploy(node, later, keep_changed=True)
    assert report["changed_paths"] == [str(tmp_path / "ours")]
    assert (tmp_path / "mine").read_text() == "my own"
    assert not (tmp_path / "gone").exists()
    assert len(run_deploy(node, later)["changed_paths"]) == 2
    assert (tmp_path / "mine").read_text() == "later"


def test_manual_file_edit_survives_deploy_merges_and_is_backed_up_by_a_repair(tmp_path, node):
    path = tmp_path / "config"
    run_deploy(node, [NodeFile(str(path), b"a=1\nb=1\n")])
    path.write_text("a=mine\nb=1\n")
    for b, changed in ((1, False), (2, True), (2, False), (3, True)):
        files = [NodeFile(str(path), f"a=1\nb={b}\n".encode())]
        report = run_deploy(node, files, keep_edits=True)
        assert (report["changed"], "overwritten" in report) == (changed, False)
        assert path.read_text() == f"a=mine\nb={b}\n"
    backup = run_deploy(node, files)["overwritten"][str(path)]
    assert Path(backup).read_text() == "a=mine\nb=3\n"
    assert path.read_text() == "a=1\nb=3\n"


def test_deploy_backs_up_and_reports_a_conflicting_manual_edit(tmp_path, node):
    path = tmp_path / "config"
    run_deploy(node, [NodeFile(str(path), b"a=1\n")])
    path.write_text("a=mine\n")
    report = run_deploy(node, [NodeFile(str(path), b"a=2\n")], keep_edits=True)
    assert path.read_text() == "a=2\n"
    assert Path(report["overwritten"][str(path)]).read_text() == "a=mine\n"


def test_deploy_does_not_keep_a_truncated_certificate_as_a_manual_edit(tmp_path, node):
    path, pem = tmp_path / "ca.crt", b"-----BEGIN X-----\n-----END X-----\n"
    run_deploy(node, [NodeFile(str(path), pem)])
    path.write_bytes(pem[:12])
    assert run_deploy(node, [NodeFile(str(path), pem)], keep_edits=True)["overwritten"]
    assert path.read_bytes() == pem


def test_deploy_reports_a_watched_unit_as_stale_until_it_restarts(tmp_path, node):
    """The next run must notify a handler again if the handler was interrupted."""
    files, watch = [NodeFile(str(tmp_path / "config"), b"1")], {"a.service": [str(tmp_path)]}
    node.answers = {"systemctl is-active": RUNNING, "systemctl show": (0, "first", "")}
    for _ in range(2):
        report = run_deploy(node, files, watch=watch)
        assert (report["changed"], report["stale_units"]) == (True, ["a.service"])
    node.answers["systemctl show"] = (0, "second", "")
    report = run_deploy(node, files, watch=watch)
    assert (report["changed"], report["stale_units"]) == (False, [])


def test_deploy_replaces_a_symlink_without_following_it(tmp_path: Path) -> None:
    (tmp_path / "other").write_bytes(b"a")
    (tmp_path / "other").chmod(0o600)
    (tmp_path / "y").symlink_to(tmp_path / "other")
    assert deployed_files.write(file_row(tmp_path / "y", b"new"), check_mode=False) is True
    assert not (tmp_path / "y").is_symlink()
    assert (tmp_path / "other").read_bytes() == b"a"


def test_failed_deploy_write_keeps_the_old_file_and_leaves_no_temporary_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    target = tmp_path / "y"
    deployed_files.write(file_row(target, b"old"), check_mode=False)

    def full(*_: object) -> None:
        names = [p.name for p in tmp_path.iterdir() if p != target]
        assert all(name.startswith(".") for name in names)
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(Path, "replace", full)
    with pytest.raises(OSError, match="No space"):
        deployed_files.write(file_row(target, b"new"), check_mode=False)
    assert target.read_bytes() == b"old"
    assert list(tmp_path.iterdir()) == [target]


def test_deploy_never_overwrites_a_write_once_file(tmp_path: Path) -> None:
    """The kubelet renews its own certificate."""
    row = file_row(tmp_path / "y", once=True)
    assert deployed_files.write(row, check_mode=False) is True
    (tmp_path / "y").write_bytes(b"renewed")
    assert deployed_files.write(row, check_mode=False) is False
    assert (tmp_path / "y").read_bytes() == b"renewed"
    (tmp_path / "z").symlink_to("nowhere")
    assert deployed_files.write(file_row(tmp_path / "z", once=True), check_mode=False) is False


def test_deploy_updates_a_write_once_symlink_only_for_a_new_target(tmp_path: Path) -> None:
    """This installs a renewed kubelet client certificate, even after an interrupted run."""
    current, first, newer = (tmp_path / name for name in ("current", "first", "newer"))
    for target in (first, newer):
        link = file_row(current, b"", link=str(target), once=True)
        assert deployed_files.write(link, check_mode=False) is True
        assert deployed_files.write(file_row(target), check_mode=False) is True
        assert deployed_files.write(link, check_mode=False) is False
        assert current.readlink() == target
    own = tmp_path / "own"
    own.write_bytes(b"written by the kubelet")
    current.unlink()
    current.symlink_to(own)
    assert (
        deployed_files.write(file_row(current, b"", link=str(newer), once=True), check_mode=False)
        is False
    )
    assert current.readlink() == own


def test_deploy_creates_and_retargets_a_symlink(tmp_path: Path) -> None:
    target = tmp_path / "x" / "current"
    assert deployed_files.write(file_row(target, b"", link="/first"), check_mode=False) is True
    assert deployed_files.write(file_row(target, b"", link="/first"), check_mode=False) is False
    assert deployed_files.write(file_row(target, b"", link="/second"), check_mode=False) is True
    assert target.readlink() == Path("/second")


def test_deploy_deletes_files_directories_and_symlinks(tmp_path: Path) -> None:
    (tmp_path / "directory" / "deep").mkdir(parents=True)
    (tmp_path / "file").write_bytes(b"")
    (tmp_path / "link").symlink_to(tmp_path / "directory")
    for name in ("link", "file", "directory"):
        assert deployed_files.remove(tmp_path / name, check_mode=True) is True
        assert deployed_files.remove(tmp_path / name, check_mode=False) is True
        assert deployed_files.remove(tmp_path / name, check_mode=False) is False
    assert list(tmp_path.iterdir()) == []


def test_deploy_removes_a_file_that_is_no_longer_rendered(node: FakeNode, tmp_path: Path) -> None:
    """Its unit restarts. A write-once file is kept, because its component manages it."""
    node.answers = {"systemctl is-active": RUNNING}
    units = [{"name": "a.service", "restart_on": [str(tmp_path / "y")]}]
    kept, obsolete, once = (tmp_path / name for name in ("x", "y", "z"))
    run_deploy(
        node,
        [NodeFile(str(kept)), NodeFile(str(obsolete)), NodeFile(str(once), once=True)],
        units=units,
    )
    report = run_deploy(node, [NodeFile(str(kept))], units=units)
    assert report["changed_paths"] == [str(obsolete)]
    assert report["changed_units"] == ["a.service"]
    assert [p.exists() for p in (kept, obsolete, once)] == [True, False, True]
    assert run_deploy(node, [NodeFile(str(kept))], units=units)["changed"] is False


def test_deploy_keeps_a_file_until_no_role_writes_it(node: FakeNode, tmp_path: Path) -> None:
    """A task can write the node's keys together with a role's files."""
    config, key = NodeFile(str(tmp_path / "config")), NodeFile(str(tmp_path / "key"))
    run_deploy(node, [config, key])
    run_deploy(node, [key], name="pki")
    assert run_deploy(node, [config])["changed"] is False
    assert run_deploy(node, [], name="pki")["changed_paths"] == [key.path]


def test_deploy_check_mode_reports_changes_without_writing(tmp_path: Path) -> None:
    assert deployed_files.write(file_row(tmp_path / "y"), check_mode=True) is True
    assert deployed_files.write(file_row(tmp_path / "z", link="/a"), check_mode=True) is True
    assert list(tmp_path.iterdir()) == []


def test_deploy_diff_omits_files_that_may_contain_secrets(node: FakeNode, tmp_path: Path) -> None:
    """Keys and passwords must not reach terminals and logs."""
    flags, key = str(tmp_path / "etcd.yaml"), str(tmp_path / "ca.key")
    before = [NodeFile(flags, b"--old", public=True), NodeFile(key, b"old")]
    after = [NodeFile(flags, b"--new", public=True), NodeFile(key, b"new")]
    assert "diff" not in run_deploy(node, before)
    node.diff = True
    report = run_deploy(node, after)
    assert report["changed_paths"] == [flags, key]
    headers = {"before_header": flags, "after_header": flags}
    assert report["diff"] == [{**headers, "before": "--old", "after": "--new"}]
    assert run_deploy(node, after)["diff"] == []


def test_deploy_path_prefix_matches_a_directory_or_a_file() -> None:
    assert deployed_files.any_has_prefix(["/etc/a/b"], ["/x", "/etc/a/"])
    assert not deployed_files.any_has_prefix(["/etc/a/b"], [])
    assert not deployed_files.any_has_prefix([], ["/etc"])


# -- units and commands ------------------------------------------------------------------

RUNNING = (0, "active\n", "")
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
    node.answers = {"crictl pods": (0, "p1 p2", "")}
    run_deploy(node, [NodeFile(str(manifest), b"2")])
    assert manifest.read_bytes() == b"2"
    stop, pods, remove, start = node.ran
    assert (stop[1], start[1]) == ("stop", "start")
    assert pods[-1] == "^(kube-apiserver)-"
    assert remove == ["crictl", "rmp", "-f", "p1", "p2"]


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


# -- unchanged ---------------------------------------------------------------------------


def run_unchanged(node: FakeNode, digest: str = "d", **more: Any) -> dict[str, Any]:
    """Run labtool.node.unchanged."""
    arguments = {"digest": digest, "record": False, "objects": False, "patience": 1, "server": ""}
    arguments |= {"release": "v1.36.8", "lab": "lab"}
    return run(unchanged, node, **{**arguments, **more})


def test_unchanged_module_passes_only_after_a_completed_run_with_the_same_inputs(
    node: FakeNode, tmp_path: Path
) -> None:
    node.answers = {"systemctl is-active": RUNNING}
    assert run_unchanged(node)["reasons"] == ["no previous run completed on this node"]
    run_deploy(node, [NodeFile(str(tmp_path / "y"))], units=[{"name": "a.service"}])
    assert run_unchanged(node)["unchanged"] is False
    up_to_date = {
        "changed": False,
        "unchanged": True,
        "settled": True,
        "reasons": [],
        "inputs_changed": False,
    }
    assert run_unchanged(node, record=True) == up_to_date
    assert run_unchanged(node) == up_to_date
    assert run_unchanged(node, "other")["reasons"] == ["the inputs changed"]
    assert run_unchanged(node, "other")["inputs_changed"] is True
    # An interrupted change may have written files, even if the inputs are then reverted.
    assert run_unchanged(node)["inputs_changed"] is True
    assert run_unchanged(node, record=True)["unchanged"] is True
    assert run_unchanged(node) == up_to_date


def test_unchanged_module_reports_an_image_archive_that_was_not_imported(
    node: FakeNode, tmp_path: Path
) -> None:
    """After `labtool artifacts add`, this is the only difference on an SSH host."""
    run_deploy(node, [])
    run_unchanged(node, record=True)
    (tmp_path / "records" / "images.tar").touch()
    assert run_unchanged(node)["reasons"] == ["images have not been imported"]
    assert run_unchanged(node)["inputs_changed"] is False


def test_unchanged_module_reports_manual_changes_to_files_and_units(
    node: FakeNode, tmp_path: Path
) -> None:
    node.answers = {"systemctl is-active": RUNNING}
    paths = {name: tmp_path / name for name in ("content", "mode", "lost", "once", "link")}
    files = [NodeFile(str(paths[n]), b"x", 0o600, once=n == "once") for n in list(paths)[:4]]
    files.append(NodeFile(str(paths["link"]), link="/a"))
    run_deploy(node, files, units=[{"name": "a.service"}])
    run_unchanged(node, record=True)
    assert run_unchanged(node)["unchanged"] is True
    paths["once"].write_bytes(b"renewed by its component")
    assert run_unchanged(node)["unchanged"] is True
    paths["content"].write_bytes(b"y")
    paths["mode"].chmod(0o644)
    paths["lost"].unlink()
    paths["link"].unlink()
    paths["link"].symlink_to("/b")
    node.answers["systemctl is-active"] = (3, "failed\n", "")
    (tmp_path / WANTS_LINK).unlink()
    assert run_unchanged(node)["reasons"] == [
        f"{paths['content']} was modified",
        f"{paths['mode']} has mode 0644 instead of 0600",
        f"{paths['lost']} is missing",
        f"{paths['link']} is not a symlink to /a",
        "a.service is failed",
        "a.service is disabled",
    ]


def test_unchanged_module_fails_on_a_node_that_was_manually_upgraded(
    node: FakeNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After `kubeadm upgrade`, a downgraded etcd would not start with the newer data."""
    manifest = tmp_path / "kube-apiserver.yaml"
    monkeypatch.setattr(unchanged, "API_SERVER", manifest)
    image = "    image: registry.k8s.io/kube-apiserver:v1.36.8\n"
    run_deploy(node, [NodeFile(str(manifest), image.encode())], name="control_plane")
    run_unchanged(node, record=True)
    assert run_unchanged(node)["unchanged"] is True
    for tag, rejected in (("v1.36.9", False), ("v1.37.3", True), ("v1.35.1", False)):
        manifest.write_text(image.replace("v1.36.8", tag), encoding="ascii")
        report = run_unchanged(node)
        assert report.get("failed", False) is rejected
        assert rejected == ("labtool upgrade lab --to v1.37" in report.get("msg", ""))
    # labtool's own manifest may be newer after an interrupted upgrade.
    newer = image.replace("v1.36.8", "v1.37.3").encode()
    run_deploy(node, [NodeFile(str(manifest), newer)], name="control_plane")
    assert "failed" not in run_unchanged(node)


def test_deploy_keeps_an_edited_user_file_and_recreates_a_deleted_one(
    node: FakeNode, tmp_path: Path
) -> None:
    """Users put their own kubelet flags in /etc/default/kubelet."""
    path, other = tmp_path / "kubelet", tmp_path / "other"
    files = [NodeFile(str(path), b"FLAGS=\n"), NodeFile(str(other), b"a")]
    user_files = [str(path)]
    run_deploy(node, files, user_files=user_files)
    path.write_bytes(b"FLAGS=--v=4\n")
    other.write_bytes(b"b")
    for _ in range(2):
        assert run_deploy(node, files, user_files=user_files)["changed_paths"] in ([str(other)], [])
        assert path.read_bytes() == b"FLAGS=--v=4\n"
    assert other.read_bytes() == b"a"
    run_unchanged(node, record=True)
    assert run_unchanged(node)["unchanged"] is True
    path.unlink()
    assert run_deploy(node, files, user_files=user_files)["changed_paths"] == [str(path)]


@pytest.mark.parametrize("name_first", [True, False])
def test_etcd_role_rejects_a_member_restored_into_another_directory(
    tmp_path: Path, *, name_first: bool
) -> None:
    """Exam tasks change the manifest's volume. Reverting it would bring back the old data."""
    source = (asset("roles") / "etcd" / "files" / "require-same-data.sh").read_text("utf-8")
    manifest = tmp_path / "etcd.yaml"
    script = source.replace("/etc/kubernetes/manifests/etcd.yaml", str(manifest))

    def run_script() -> subprocess.CompletedProcess[str]:
        argv = ["sh", "-euc", script, "data", "/var/lib/etcd"]
        return subprocess.run(argv, capture_output=True, text=True, check=False)

    assert run_script().returncode == 0  # there is no member yet
    for directory, code in (("/var/lib/etcd", 0), ("/var/lib/etcd/", 0), ("/var/lib/new", 1)):
        path = f"hostPath:\n      path: {directory}\n      type: DirectoryOrCreate\n"
        volume = f"name: etcd-data\n    {path}" if name_first else f"{path}    name: etcd-data\n"
        manifest.write_text(
            "    volumeMounts:\n    - mountPath: /var/lib/etcd\n      name: etcd-data\n"
            "  volumes:\n  - hostPath:\n      path: /etc/kubernetes/pki\n    name: etcd-certs\n"
            f"  - {volume}",
            encoding="ascii",
        )
        completed = run_script()
        assert completed.returncode == code, completed
        assert ("mv /var/lib/new/member /var/lib/etcd/member" in completed.stderr) is bool(code)


def test_unchanged_module_checks_objects_only_if_requested(node: FakeNode) -> None:
    """One node checks the objects for the whole cluster."""
    run_unchanged(node, record=True)
    node.answers = {"kubectl": (1, "", 'daemonsets.apps "kube-proxy" not found\n')}
    assert run_unchanged(node)["unchanged"] is True
    assert run_unchanged(node, objects=True)["reasons"] == [
        'daemonsets.apps "kube-proxy" not found'
    ]


def test_unchanged_module_times_out_if_the_api_server_hangs(node: FakeNode) -> None:
    """`create` runs this check before it can repair external etcd nodes."""
    run_unchanged(node, record=True)
    node.hangs = "kubectl"
    assert run_unchanged(node, objects=True)["reasons"] == [
        "the API server did not respond within 10 s"
    ]
    slow = run_unchanged(node, objects=True, patience=3)
    assert slow["reasons"] == ["the API server did not respond within 30 s"]


# -- hosts -------------------------------------------------------------------------------


def test_etc_hosts_block_is_added_and_removed_without_changing_other_lines() -> None:
    for original in ("127.0.0.1 localhost\n", "127.0.0.1 localhost"):
        updated = hosts_file.with_block(original, ["10.0.0.1 m1"])
        assert updated.splitlines() == [
            "127.0.0.1 localhost", hosts_file.BEGIN, "10.0.0.1 m1", hosts_file.END
        ]  # fmt: skip
        assert hosts_file.with_block(updated, ["10.0.0.1 m1"]) == updated
        assert hosts_file.without_block(updated).strip() == original.strip()
        assert hosts_file.with_block(updated, []) == hosts_file.without_block(updated)


# -- apply -------------------------------------------------------------------------------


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


def test_apply_module_fails_early_if_the_api_server_is_in_a_crash_loop(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A container that exited only once, or ran for a while, is not in a crash loop."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "connection refused")
    monkeypatch.setattr(apply, "POLL_SECONDS", 0)
    for start in (0, 1):
        assert not crash_loops.keeps_exiting("kube-apiserver")
        pod_log(tmp_path, "kube-apiserver", start, "2026-01-01T00:00:00.0Z", "no such gate")
    report = run(apply, node, folder=str(addons_dir), timeout=60)
    assert report["msg"] == "kube-apiserver keeps crashing: it exits immediately after each start"
    assert report["last_log_lines"] == ["no such gate"]
    with pod_log(tmp_path, "kube-apiserver", 1, "2026-01-01T23:59:58.0Z", "a").open("a") as log:
        log.write("2026-01-02T00:00:04.5Z stderr F etcd is unreachable\n")
    assert not crash_loops.keeps_exiting("kube-apiserver")


@pytest.mark.usefixtures("node")
@pytest.mark.parametrize("fixed", ["manifests/kube-apiserver.yaml", "policy.yaml"])
def test_crashes_before_a_fix_are_not_a_crash_loop(tmp_path: Path, fixed: str) -> None:
    manifest, policy = tmp_path / "manifests/kube-apiserver.yaml", tmp_path / "policy.yaml"
    manifest.parent.mkdir()
    manifest.write_text(f"    - --audit-policy-file={policy}\n", encoding="utf-8")
    policy.touch()
    for file in (manifest, policy):
        os.utime(file, (time.time() - 100,) * 2)

    def crash(start: int) -> bool:
        pod_log(tmp_path, "kube-apiserver", start, "2026-01-01T00:00:00.0Z", "invalid policy")
        return crash_loops.keeps_exiting("kube-apiserver")

    assert [crash(0), crash(1)] == [False, True]
    os.utime(tmp_path / fixed, (time.time() - 50,) * 2)
    assert not crash_loops.keeps_exiting("kube-apiserver")
    assert [crash(20), crash(21)] == [False, True]


def test_apply_module_fails_early_if_the_kubelet_is_in_a_crash_loop(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It starts no static pods, so there are no pod logs to report."""
    monkeypatch.setattr(apply, "readiness_error", lambda _: "connection refused")
    monkeypatch.setattr(apply, "POLL_SECONDS", 0)
    node.answers = {
        "systemctl show": (0, "NRestarts=4\nSubState=auto-restart\n", ""),
        "journalctl": (0, "I1201 a\npanic: unrecognized feature gate\n\ngoroutine 1\n", ""),
    }
    report = run(apply, node, folder=str(addons_dir), timeout=60)
    assert report["msg"] == "the kubelet keeps crashing: it was started 5 times"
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


# -- task options ------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ({"units": [{"name": "a.service"}]}, "requires role"),
        ({"role": "", "pki": False}, "requires role"),
        ({"role": "kubelet", "restart_on": ["/etc"]}, "no option restart_on"),
    ],
)
def test_deploy_rejects_a_task_without_a_role_or_with_an_unknown_option(
    args: dict[str, Any], message: str
) -> None:
    """A task without a role would be recorded as the pki role, and delete its files."""
    with pytest.raises(AnsibleActionFail, match=message):
        deploy_action.validate_args(args)


@pytest.mark.parametrize("name", ["deploy", "unchanged"])
def test_ansible_action_plugins_accept_the_documented_options(name: str) -> None:
    """Options that the action plugin sets itself are not accepted from a task."""
    options = yaml.safe_load(load("modules", name).DOCUMENTATION)["options"].items()
    internal = {option for option, spec in options if "set by" in str(spec["description"])}
    assert {option for option, _ in options} - internal == load("action", name).OPTIONS


def test_deploy_file_mode_may_be_quoted_or_unquoted() -> None:
    """Ansible's own modules accept both."""
    assert {deploy_action.parse_mode(yaml.safe_load(text)) for text in ("0600", '"0600"')} == {
        0o600
    }


# -- variables ---------------------------------------------------------------------------


def test_role_variable_can_come_from_a_vault() -> None:
    """The value is not a string until Ansible's templar decrypts it."""
    secret = EncryptedString(ciphertext="$ANSIBLE_VAULT;1.1;AES256\n6162\n")
    action = object.__new__(deploy_action.Renderer)
    action._templar, action._vars = mock.Mock(), {"kubelet_secret": secret}
    action._templar.template = lambda value: "decrypted" if value is secret else value
    assert action._plain("kubelet_secret") == "decrypted"


def test_deploy_reads_option_uses_inventory_variables_of_the_other_role(
    three_masters: Topology, tmp_path: Path
) -> None:
    """The play does not have to run the other role."""
    Store(tmp_path / "pki")
    built = inventory.build(three_masters, tmp_path)["all"]
    m1 = three_masters.masters[0].machine
    overrides = {"control_plane_audit_max_age": 31, "etcd_data_dir": "/srv/etcd"}
    task_vars = {"lab": built["vars"]["lab"], "node": built["hosts"][m1]["node"], **overrides}
    action = object.__new__(deploy_action.ActionModule)
    action._task, action._templar = mock.Mock(diff=False), mock.Mock(template=lambda value: value)
    role = yaml.safe_load((asset("roles") / "kubeadm_objects/tasks/main.yml").read_text())[0]
    files = action._files(role["labtool.node.deploy"], task_vars)
    (text,) = [f.content.decode() for f in files if f.path.endswith("/kubeadm.yaml")]
    assert re.search(r'name: audit-log-maxage\n +value: "31"', text)
    assert re.search(r'name: audit-log-maxbackup\n +value: "3"', text)
    # `kubeadm reset` empties it.
    assert "dataDir: /srv/etcd\n" in text


def test_unchanged_module_resolves_references_in_role_variables_for_its_digest() -> None:
    """A reference to a role default cannot be resolved outside the role, so it is kept."""
    action = object.__new__(unchanged_action.ActionModule)
    texts = {"coredns_replicas": "{{ replicas }}", "coredns_other": "{{ coredns_default }}"}
    templates: dict[str, Any] = {name: trust_as_template(text) for name, text in texts.items()}
    for replicas in (2, 3):
        variables = {**templates, "replicas": replicas}
        action._templar = Templar(loader=DataLoader(), variables=variables)
        settings = action._role_variables(variables, ["coredns", "etcd"])
        assert settings == {**texts, "coredns_replicas": replicas}


# -- sessions ----------------------------------------------------------------------------


def test_ansible_module_server_runs_each_module_in_its_own_process() -> None:
    """A module that exits, raises or aborts does not end the session."""
    modules = [
        b"import os, sys\nprint(os.getppid(), __name__)\nleft = 1\nsys.exit(3)",
        b"import os\nprint(os.getppid(), 'left' in globals())\nraise ValueError('bad')",
        b"import os, sys\nos.write(2, sys.stdin.buffer.read() or b'no input')\nos.abort()",
    ]
    requests = b"".join(len(text).to_bytes(8, "big") + text for text in modules)
    server = PLUGINS / "plugin_utils" / "server.py"
    with subprocess.Popen(
        [sys.executable, "-c", server.read_text(encoding="utf-8")],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as child:
        responses = io.BytesIO(child.communicate(requests, timeout=20)[0])
    results = []
    while head := responses.read(24):
        code, out, err = (int.from_bytes(head[n : n + 8], "big") for n in (0, 8, 16))
        results.append((code, responses.read(out).decode(), responses.read(err).decode()))
    assert child.returncode == 0
    assert results[0] == (3, f"{child.pid} __main__\n", "")
    assert results[1][:2] == (1, f"{child.pid} False\n")
    assert results[1][2].endswith("ValueError: bad\n")
    assert results[2] == (250, "", "no input")


# -- events ------------------------------------------------------------------------------


def test_ansible_events_callback_is_disabled_outside_labtool(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Nothing reads the events of a plain `ansible-playbook` run."""
    events = load("callback", "events")
    monkeypatch.delenv("LABTOOL_EVENTS_FD", raising=False)
    assert events.CallbackModule().disabled is True


@pytest.mark.parametrize("name", ["apply", "bootstrap", "images", "reset", "wait_static_pods"])
def test_argument_spec_matches_the_module_documentation(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    plugin = load("modules", name)
    constructor = mock.Mock(side_effect=ModuleExit)
    monkeypatch.setattr(plugin, "AnsibleModule", constructor)
    with pytest.raises(ModuleExit):
        plugin.main()
    documented = yaml.safe_load(plugin.DOCUMENTATION)["options"]
    for option in documented.values():
        option.pop("description")
        option.pop("suboptions", None)
    assert constructor.call_args.kwargs["argument_spec"] == documented


@pytest.mark.parametrize(
    "path",
    sorted(p for p in PLUGINS.rglob("*.py") if "_utils/" not in str(p.relative_to(PLUGINS))),
    ids=lambda p: f"{p.parent.name}/{p.stem}",
)
def test_every_ansible_plugin_is_documented(path: Path) -> None:
    """An action plugin shares the documentation of its module."""
    plugin = load(path.parent.name, path.stem)
    assert "SPDX-License-Identifier: Apache-2.0" in path.read_text(encoding="utf-8")
    if path.parent.name == "action":
        assert (PLUGINS / "modules" / path.name).exists()
        return
    documentation = yaml.safe_load(plugin.DOCUMENTATION)
    assert documentation[{"modules": "module"}.get(path.parent.name, "name")] == path.stem
    assert documentation["short_description"]


def test_static_pod_health_check_ignores_proxy_variables(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """/etc/environment can set a proxy for every login, often without no_proxy."""
    for name in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")  # a closed port
    monkeypatch.delenv("no_proxy", raising=False)
    monkeypatch.delenv("NO_PROXY", raising=False)
    with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/"
        assert wait_static_pods.health_error(url, 5) == ""
        server.shutdown()
    assert "refused" in wait_static_pods.health_error(url, 5)


RECORDER = '''
from pathlib import Path
from ansible.plugins.connection import ConnectionBase

DOCUMENTATION = """
name: recorder
short_description: writes down what it is asked to run
extends_documentation_fragment: [connection_pipelining]
"""


class Connection(ConnectionBase):
    transport = "recorder"
    has_pipelining = True

    def _connect(self):
        return self

    def exec_command(self, cmd, in_data=None, sudoable=True):
        if in_data:
            Path(__file__).with_name("command").write_text(cmd)
        return 0, b'{"changed": false}', b""

    put_file = fetch_file = close = lambda *_: None
'''


def test_docker_connection_recognizes_ansibles_module_command(tmp_path: Path) -> None:
    """Modules run in a container's session only if the command matches.

    The command differs between releases: ansible-core 2.21, for Python 3.12 and newer, omits `sleep
    0`.
    """
    (tmp_path / "recorder.py").write_text(RECORDER, encoding="utf-8")
    argv = ["ansible", "adhoc", "-i", "m1,", "-c", "recorder", "-m", "ping", "all"]
    argv += ["-e", "ansible_python_interpreter=/usr/bin/python3"]
    env = {
        "ANSIBLE_CONNECTION_PLUGINS": str(tmp_path),
        "ANSIBLE_PIPELINING": "1",
        "ANSIBLE_HOME": str(tmp_path),
    }
    subprocess.run(
        [sys.executable, "-m", *argv],
        env=process.clean_environment(env),
        cwd=tmp_path,
        check=True,
        capture_output=True,
    )
    command = (tmp_path / "command").read_text(encoding="utf-8")
    assert load("connection", "docker").MODULE_COMMAND.fullmatch(command), command
