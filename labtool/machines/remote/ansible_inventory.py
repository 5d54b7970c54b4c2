"""Reads an inventory by Ansible's own code: what `ansible -i FILE all -m ping` reaches, and how.

So plugins, ranges, group variables, vaults and the user's ansible.cfg mean what they mean there.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labtool.errors import SpecError

# Never imported here: Ansible takes long to load, and ends the process where its locale is unknown.
_READER = "labtool.machines.remote.inventory_reader"
_NEXT = (
    "ansible-inventory -i {path} --graph --vars shows how Ansible reads it; "
    "docs/ssh.md has an example"
)
_NONE = "Ansible found no hosts in the inventory"
_PLUGIN = (
    "if it needs an inventory plugin, export it with your own Ansible: ansible-inventory -i "
    "{path} --list --yaml --output hosts.yml; then use --inventory hosts.yml"
)
_VAULT = "export ANSIBLE_VAULT_PASSWORD_FILE=FILE, then retry"


@dataclass(frozen=True, slots=True)
class Host:
    """A host as Ansible sees it.

    Attributes:
        variables: those that labtool knows, with templates filled in.
        destination: the name or address that is given to ssh.
        options: what of ssh_config Ansible would set by itself.
        arguments: the words that it would add.
    """

    name: str
    variables: Mapping[str, Any]
    destination: str
    options: tuple[tuple[str, str], ...]
    arguments: tuple[str, ...]


def mistaken(path: Path, mistakes: Iterable[str], next_step: str = _NEXT) -> SpecError:
    """All that is wrong with an inventory, and what shows more."""
    error = SpecError(str(path), list(mistakes))
    error.next_step = next_step.format(path=path)
    return error


def read(path: Path, groups: Iterable[str], known: Iterable[str]) -> dict[str, list[Host]]:
    """The hosts of some groups.

    Args:
        path: a file or folder that Ansible reads.
        groups: their names.
        known: the variables that are asked for beside Ansible's own.

    Raises:
        SpecError: Ansible can't read it; with its own words.
    """
    # In a process of its own, with all of the user's environment: Ansible keeps what it has read.
    argv = [sys.executable, "-P", "-m", _READER, str(path)]
    asked = json.dumps({"groups": list(groups), "known": list(known)})
    done = subprocess.run(argv, input=asked, capture_output=True, text=True, check=False)
    if done.returncode:
        said = " ".join(done.stderr.split()[-120:])
        raise mistaken(path, [said], _VAULT if "vault" in said.lower() else _NEXT)
    found = json.loads(done.stdout)
    if not found["hosts"]:
        said = " ".join(done.stderr.split()[:120])
        raise mistaken(path, [f"{_NONE}: {said}" if said else _NONE], _PLUGIN)
    return {name: [_host(row) for row in rows] for name, rows in found["groups"].items()}


def _host(row: dict[str, Any]) -> Host:
    options = tuple((key, value) for key, value in row["options"])
    return Host(row["name"], row["variables"], row["destination"], options, tuple(row["arguments"]))
