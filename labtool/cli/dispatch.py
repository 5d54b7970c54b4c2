"""Decides whether a command runs in this process or in the controller container.

If the Docker daemon runs in a VM, as on macOS, this host cannot reach the nodes. labtool then runs
the command in a container inside that VM, called the controller (see
labtool.provision.in_container).
"""

# ruff: noqa: PLC0415 - every command passes through here, so imports are deferred
from __future__ import annotations

import json
import os
import platform
import signal
from collections.abc import Sequence
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from labtool import paths
from labtool.console import Console
from labtool.errors import LabtoolError, PreflightError

if TYPE_CHECKING:
    from labtool.model.spec.lab_spec import LabSpec

# Commands with these options need no Docker daemon; --endpoints may name this host's loopback.
_NATIVE_OPTIONS = frozenset({"-h", "--help", "--version", "--completion", "--endpoints"})
# These options need no daemon only with these commands.
_NATIVE_WITH = {"create": "--dry-run", "etcd": "--list"}
# The etcd commands that read ETCDCTL_ENDPOINTS, and the options that make them prefer it to a lab.
_ETCD_CLIENTS = frozenset({"alarm", "check", "defrag", "snapshot", "status"})
_ETCD_CONNECTION = frozenset({"--cacert", "--cert", "--key", "--user", "--metrics-urls"})
# Commands that listen on 127.0.0.1 for the user.
_SERVERS = frozenset({"class serve", "kubectl", "ui"})
# Commands that are not about one particular lab.
_ALL_LABS = frozenset({"list", "doctor", "artifacts", "bundle", "load", "saves", "class"})


def uses_controller(argv: Sequence[str]) -> bool:
    """Return whether the command must run in the controller container."""
    positionals, options = _parse(argv)
    if not positionals or _always_runs_natively(positionals, options):
        return False
    from labtool.provision.host import location

    try:
        if not location.needs_controller():
            return False
    except PreflightError:  # an unreadable Docker context matters only to commands that use it
        return False
    if platform.system() != "Linux":
        return True
    return "--local" not in options and not _targets_ssh(argv)


def _always_runs_natively(positionals: list[str], options: set[str]) -> bool:
    """Return whether a command runs outside the controller on every kind of host."""
    command, *arguments = positionals
    if options & _NATIVE_OPTIONS or _NATIVE_WITH.get(command) in options:
        return True
    has_inventory = any(option.startswith(("-i", "--inventory")) for option in options)
    if has_inventory and command in {"diagram", "etcd", "explain", "status"}:
        return True
    if command == "etcd":
        return _targets_external_etcd(arguments, options)
    if command == "class":
        return "--hosts" in options or _has_hosts(arguments)
    return False


def run_in_controller(argv: Sequence[str]) -> int:
    """Run the command in the controller container and return its exit code."""
    from labtool.provision.host import engine
    from labtool.provision.in_container import image, session

    engine.require_rootful()
    positionals, options = _parse(argv)
    console = Console(quiet=bool(options & {"-q", "--quiet"}))
    loads_bundle = positionals[:2] == ["bundle", "load"] and positionals[2:]
    if loads_bundle and not engine.has_image(image.tag()):
        from labtool.cli.commands import _consent
        from labtool.operations.saves import offline_bundle

        # The bundle's image would run the command, so the question cannot wait for it.
        _consent.ask(
            console, [os.path.realpath(positionals[2])], yes=bool(options & {"-y", "--yes"})
        )
        argv = [*argv, "--yes"]
        offline_bundle.load_image(Path(positionals[2]), image.tag(), console)
    if spec := requested_lab(argv):
        _check_host_ports(spec)
        if "--dry-run" not in options:
            _prepare_host(spec, console)
    if "--service" in options:  # otherwise the signal would be passed on as Ctrl-C
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    listens = bool(_SERVERS & {positionals[0], " ".join(positionals[:2])})
    return session.run(argv, host_paths(argv), console, forward=listens)


def _check_host_ports(spec: LabSpec) -> None:
    """Check the ports that a lab does not publish yet. The controller can only check the VM's."""
    from labtool.preflight import host_access, inspection

    ports = {(spec.api_port, "tcp"), *((p.host_port, p.protocol) for p in spec.ports)}
    if stored := _labs().get(spec.lab_name):
        ports -= {(p["host_port"], p["protocol"]) for p in stored.get("ports", ())}
        ports.discard((spec.api_port, "tcp"))
    inspection.require(host_access.check_ports(ports))


def _prepare_host(spec: LabSpec, console: Console) -> None:
    """Do the parts of `create` that cannot be done in the controller."""
    if spec.mounts:
        from labtool.model.spec.host_access import create_directories

        # The controller sees only the host paths that exist when it starts.
        create_directories(spec.mounts)
    if spec.images:
        from labtool.operations import image_load

        # The user's credential helper exists only here. The nodes may already have listed images.
        listed = _labs().get(spec.lab_name, {}).get("images", ())
        image_load.pull([name for name in spec.images if name not in listed], console)


def host_paths(argv: Sequence[str]) -> list[str]:
    """Return the arguments and lab settings that may be paths on this host."""
    command = _parse(argv)[0][0]
    arguments = list(argv[argv.index(command) + 1 :])
    if command == "kubectl" and "--" in arguments[:2]:
        arguments.remove("--")
    # Paths in a command for a node or pod are not the host's.
    host_args = () if command in {"shell", "ssh"} else takewhile("--".__ne__, arguments)
    candidates = [arg.rpartition("=")[2].partition(":")[0] for arg in host_args]
    specs = list(_labs().values())
    if spec := requested_lab(argv):
        specs.append(spec.model_dump())
    for settings in specs:
        candidates += [
            settings.get("overrides", ""),
            *(entry for entry in settings.get("addons", ()) if entry.startswith("/")),
            *(m["host_path"] for m in settings.get("mounts", ())),
        ]
    if command == "class":
        for file in paths.state_dir().glob("classes/*/class.json"):
            with suppress(OSError, ValueError, AttributeError):  # the command reports it
                stored = json.loads(file.read_bytes())
                candidates.append(stored.get("course_source") or stored.get("course"))
                address = stored.get("address") or {}
                candidates += [address.get("tls_cert", ""), address.get("tls_key", "")]
    return [path for path in candidates if path]


def requested_lab(argv: Sequence[str]) -> LabSpec | None:
    """Return the spec that a `create` command describes, or None for other or invalid commands."""
    if _parse(argv)[0][:1] != ["create"]:
        return None
    from labtool.cli.commands import create

    with suppress(click.ClickException, LabtoolError):
        arguments = list(argv[argv.index("create") + 1 :])
        options = create.command.make_context("create", arguments).params
        if options["file"] and not options["file"].is_file():
            options["file"] = None  # a pipe can be read only once, by the command
        # The command asks for confirmation later, and may then need the files of these settings.
        return create.spec_from_options(options | {"allow_external": True})
    return None


def _parse(argv: Sequence[str]) -> tuple[list[str], set[str]]:
    """Return the positional arguments and the option names that precede `--`."""
    args = list(takewhile("--".__ne__, argv))
    options = {arg.partition("=")[0] for arg in args if arg.startswith("-")}
    return [arg for arg in args if not arg.startswith("-")], options


def _targets_external_etcd(args: Sequence[str], options: set[str]) -> bool:
    """Return whether ETCDCTL_ENDPOINTS selects the cluster of an etcd command."""
    if not (os.environ.get("ETCDCTL_ENDPOINTS") and args and args[0] in _ETCD_CLIENTS):
        return False
    labs = _labs()
    return not labs or (labs.keys().isdisjoint(args) and bool(options & _ETCD_CONNECTION))


def _has_hosts(args: Sequence[str]) -> bool:
    """Return whether a class command is about a class whose labs are on other hosts."""
    classes = {}
    for file in paths.state_dir().glob("classes/*/class.json"):
        with suppress(OSError, ValueError, AttributeError):  # the command reports it
            classes[file.parent.name] = bool(json.loads(file.read_bytes()).get("hosts"))
    if "create" in args[:1] and classes.keys().isdisjoint(args[1:2]):
        return False
    return next((classes[arg] for arg in args[1:] if arg in classes), any(classes.values()))


def _targets_ssh(argv: Sequence[str]) -> bool:
    if spec := requested_lab(argv):
        return spec.provider == "ssh"
    command, *args = _parse(argv)[0]
    labs = _labs()
    targets = [labs[arg] for arg in args if arg in labs] or list(labs.values())
    return command not in _ALL_LABS and {settings.get("provider") for settings in targets} == {
        "ssh"
    }


def _labs() -> dict[str, dict[str, Any]]:
    """Read the stored settings of each lab, without importing the models."""
    specs = {}
    for file in paths.labs_dir().glob("*/topology.json"):
        with suppress(OSError, ValueError, KeyError, TypeError):
            specs[file.parent.name] = json.loads(file.read_bytes())["spec"]
    return specs
