"""Prepares a class's hosts with `playbooks/class_hosts.yml`.

`configs` maps each host's name to its ssh_config. If a host fails, the others are still prepared
before `AnsibleError` is raised.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from labtool import paths
from labtool.console import Console, Step
from labtool.provision.ansible import literals
from labtool.provision.ansible.playbook import Playbook

_SSH_OPTIONS = "-o ControlMaster=auto -o ControlPersist=60s -o ServerAliveInterval=30"
_CONFIG = """\
[defaults]
inventory = inventory/hosts.yml
roles_path = {roles}
collections_path = {collections}
callbacks_enabled = labtool.node.events
forks = 32
timeout = 60
internal_poll_interval = 0.05
interpreter_python = auto_silent

[connection]
pipelining = True
"""


def install(directory: Path, configs: Mapping[str, Path], console: Console) -> None:
    """Install Docker and this labtool. Only later SSH connections can use a new Docker daemon."""
    with console.step("Install Docker and labtool on the hosts") as step:
        _run("install", directory, configs, step)


def load_bundle(
    directory: Path,
    configs: Mapping[str, Path],
    bundle: Path,
    lab: Mapping[str, Any],
    console: Console,
) -> None:
    """Load a bundle. The first host creates a missing one, so no student may have used it."""
    variables = {"class_host_bundle": str(bundle.absolute()), "class_host_lab": dict(lab)}
    with console.step("Load binaries and images on the hosts") as step:
        _run("bundle", directory, configs, step, **variables)


def _run(tag: str, state: Path, configs: Mapping[str, Path], step: Step, **variables: Any) -> None:
    hosts = {
        name: {"ansible_ssh_args": f"-F {shlex.quote(str(config))} {_SSH_OPTIONS}"}
        for name, config in configs.items()
    }
    variables["ansible_control_path_dir"] = str(paths.control_dir(state / "ansible"))
    text = yaml.safe_dump({"all": {"hosts": hosts, "vars": variables}}, sort_keys=False)
    inventory = paths.private_dir(state / "inventory") / "hosts.yml"
    paths.write_private(inventory, literals.protect(text).encode())
    settings = _CONFIG.format(roles=paths.asset("roles"), collections=paths.collections_path())
    paths.write_private(state / "ansible.cfg", settings.encode())
    playbook = Playbook("class_hosts", state, tags=[tag]).start()
    result = playbook.follow(lambda task: step.update(task.rpartition(" : ")[2]))
    step.update("" if result.changed else "up to date")
