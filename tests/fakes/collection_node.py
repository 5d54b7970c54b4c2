"""Loads the plugins of the labtool.node collection, and runs them against a fake node."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import io
import json
import subprocess
import sys
from types import ModuleType
from typing import Any
from unittest import mock

import pytest

from labtool.model.render import NodeFile
from labtool.paths import collections_path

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
deploy_action = load("action", "deploy")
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


RUNNING = (0, "active\n", "")


def run_unchanged(node: FakeNode, digest: str = "d", **more: Any) -> dict[str, Any]:
    """Run labtool.node.unchanged."""
    arguments = {"digest": digest, "record": False, "objects": False, "patience": 1, "server": ""}
    arguments |= {"release": "v1.36.8", "lab": "lab"}
    return run(unchanged, node, **{**arguments, **more})
