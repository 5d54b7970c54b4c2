"""Applies the accidents of accidents.yaml to a lab, and pastes the repairs that labtool prints."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import Any

from labtool.model.plan.topology import Topology
from labtool.provision.providers.docker import DockerProvider
from labtool.training.scenarios import fault_library
from labtool.training.scenarios.script_runner import ScriptRunner
from labtool.wait import poll
from tests.helpers.e2e.harness import CommandResult, Lab, execute, until
from tests.helpers.e2e.inventories import write_inventory

CONFIRM_SECONDS = 150
_SCRIPT = re.compile(r"paste them on this computer:\n(.*?)\n  To confirm", re.DOTALL)
_GROUPS = {"control_plane": "m", "workers": "w", "load_balancers": "lb", "etcd": "e"}
_ADD_SUDO_USER = """
id ops || useradd -m -p '*' ops
install -D -o ops /etc/ssh/labtool/authorized_keys/root /home/ops/.ssh/authorized_keys
echo 'ops ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ops
"""


def run_step(topology: Topology, step: dict[str, str]) -> subprocess.CompletedProcess[str]:
    """Run a script on a node, with each node's address in a variable such as $M1.

    A script that injects a fault of the library also gets the functions and variables of scenarios.
    """
    node = topology.node(step["node"])
    if fault_library.expand(step["run"]) != step["run"]:
        result = ScriptRunner(topology, DockerProvider()).run(node, step["run"])
        return subprocess.CompletedProcess(step["run"], result.code, result.output, result.error)
    variables = [f"{other.name.upper()}={other.address}" for other in topology.nodes]
    command = ["env", *variables, "KUBECONFIG=/etc/kubernetes/admin.conf", "timeout", "300"]
    argv = DockerProvider().argv(topology, node, [*command, "bash", "-ec", step["run"]])
    return subprocess.run(argv, input="", capture_output=True, text=True, check=False)


def apply(topology: Topology, accident: dict[str, Any]) -> str:
    """Apply an accident. Return why it did not take effect, or "" if it did."""
    for step in accident["steps"]:
        if (result := run_step(topology, step)).returncode:
            return f"a step on {step['node']} failed: {result.stdout[-600:]}{result.stderr[-600:]}"
    for _ in poll(CONFIRM_SECONDS, every=2):
        if not (result := run_step(topology, accident["confirm"])).returncode:
            return ""
    return f"not confirmed: {result.stdout[-600:]}{result.stderr[-600:]}"


def printed_scripts(result: CommandResult) -> list[str]:
    """Return the repairs in the output of `status` or `verify`."""
    return _SCRIPT.findall(result.out + result.err)


class Operator:
    """A user's terminal. With `over_ssh`, it has only an inventory, and logs in without root."""

    def __init__(self, lab: Lab, directory: Path, *, over_ssh: bool) -> None:
        self._lab, self._directory = lab, directory
        self._selector = [lab.name]
        self._env = {"PATH": f"{directory}:{lab.cli.env['PATH']}"}
        self._install("labtool", shlex.join(lab.cli.command))
        if not over_ssh:
            return
        groups = {
            group: hosts
            for group, prefix in _GROUPS.items()
            if (hosts := [node for node in lab.addresses if node.startswith(prefix)])
        }
        for node in lab.addresses:
            lab.script(node, _ADD_SUDO_USER)
        write_inventory(lab, directory, groups, "ops")
        options = f"-oStrictHostKeyChecking=accept-new -oUserKnownHostsFile={directory}/known_hosts"
        self._install("ssh", f"{shutil.which('ssh')} {options}")
        self._env["LABTOOL_HOME"] = str(directory / "home")
        self._selector = ["--inventory=hosts.ini"]

    def _install(self, name: str, command: str) -> None:
        (self._directory / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (self._directory / name).chmod(0o700)

    def run(self, command: str, *options: str, **limits: float) -> CommandResult:
        """Run `status` or another command on the cluster."""
        arguments = (*command.split(), *self._selector, *options)
        return self._lab.cli.run(
            *arguments, code=None, env=self._env, cwd=self._directory, **limits
        )

    def wait_until_healthy(self, seconds: int, *options: str) -> None:
        """Wait until `status` with these options succeeds."""
        until(lambda: not self.run("status", *options).code, seconds, "the cluster is healthy")

    def paste(self, script: str, code: int | None = 0, timeout: float = 900) -> CommandResult:
        """Type a script into a shell."""
        env = self._lab.cli.env | self._env
        return execute(
            "bash", stdin=script, env=env, cwd=self._directory, code=code, timeout=timeout
        )
