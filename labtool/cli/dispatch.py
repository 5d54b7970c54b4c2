"""Decides whether a command runs in this process or in the controller container.

If the Docker daemon runs in a VM, as on macOS, this host cannot reach the nodes. labtool then runs
the command in a container inside that VM, called the controller (see
labtool.provision.in_container).
"""

from __future__ import annotations

import json
import os
import platform
import re
import signal
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import click

from labtool import paths
from labtool.console import Console
from labtool.errors import LabtoolError, PreflightError
lazy from labtool.cli.commands import _consent, create
lazy from labtool.model.spec.host_access import create_directories
lazy from labtool.model.spec.lab_spec import LabSpec
lazy from labtool.operations import image_load
lazy from labtool.operations.saves import offline_bundle
lazy from labtool.preflight import host_access, inspection
lazy from labtool.provision.host import engine, location
lazy from labtool.provision.in_container import image, session

# Commands with these options need no Docker daemon; --endpoints may name this host's loopback.
_NATIVE_OPTIONS = frozenset({"-h", "--help", "--version", "--completion", "--endpoints"})
# These options need no daemon only with these commands.
_NATIVE_WITH = {
    "create": "--dry-run",
    "etcd": "--list",
    **dict.fromkeys(("status", "diagram", "upgrade-check"), "--from"),
}
# With --inventory, these start here, where the user's SSH keys are.
_READ_OVER_SSH = (
    "clone", "diagram", "etcd", "explain", "plan", "rehearse", "status", "upgrade-check",
)  # fmt: skip
# The etcd commands that read ETCDCTL_ENDPOINTS, and the options that make them prefer it to a lab.
_ETCD_CLIENTS = frozenset({"alarm", "check", "defrag", "snapshot", "status"})
_ETCD_CONNECTION = frozenset({"--cacert", "--cert", "--key", "--user", "--metrics-urls"})
# Commands that listen on 127.0.0.1 for the user.
_SERVERS = frozenset({"class serve", "kubectl", "ui"})
# Commands that are not about one particular lab.
_ALL_LABS = frozenset({"list", "doctor", "artifacts", "bundle", "load", "saves", "class"})
# The options with which `labtool kubectl` opens a backup, and the values of kubectl's own --from.
_BACKUP_OPTIONS = (
    "--from", "--serve", "--encryption-config", "--identity", "--kubernetes", "--etcd-prefix",
)  # fmt: skip
_KUBECTL_SOURCE = r"(cronjobs?|cj|configmaps?|cm|secrets?)(\.[\w.]+)?/[^/]+"


def uses_controller(argv: Sequence[str]) -> bool:
    """Return whether the command must run in the controller container."""
    positionals, options = _parse(argv)
    if not positionals or _always_runs_natively(positionals, options):
        return False
    if platform.system() == "Linux" and _reads_only_backup(argv):
        return False
    try:
        if not location.needs_controller():
            return False
    except PreflightError:  # an unreadable Docker context matters only to commands that use it
        return False
    if platform.system() != "Linux":
        return True
    return "--local" not in options and not _targets_ssh(argv)


def _reads_only_backup(argv: Sequence[str]) -> bool:
    positionals, options = _parse(argv)
    if positionals[0] == "kubectl":
        return opens_backup(argv[argv.index("kubectl") + 1 :])
    return "--read-objects" in options and _labs().keys().isdisjoint(positionals)


def opens_backup(arguments: Sequence[str]) -> bool:
    """Return whether the arguments of `labtool kubectl` start with its options for a backup."""
    first, second, *_ = *arguments, "", ""
    option, _, value = first.partition("=")
    if option == "--from" and re.fullmatch(_KUBECTL_SOURCE, value or second, re.IGNORECASE):
        return Path(value or second).exists()
    return option in _BACKUP_OPTIONS


def _always_runs_natively(positionals: list[str], options: set[str]) -> bool:
    """Return whether a command runs outside the controller on every kind of host."""
    command, *arguments = positionals
    if command == "version" or options & _NATIVE_OPTIONS or _NATIVE_WITH.get(command) in options:
        return True
    has_inventory = any(option.startswith(("-i", "--inventory")) for option in options)
    if has_inventory and command in _READ_OVER_SSH:
        return True
    if command == "etcd":
        return _targets_external_etcd(arguments, options)
    if command == "class":
        return "--hosts" in options or _has_hosts(arguments)
    return False


def run_in_controller(argv: Sequence[str]) -> int:
    """Run the command in the controller container and return its exit code."""
    engine.require_rootful()
    positionals, options = _parse(argv)
    console = Console(quiet=bool(options & {"-q", "--quiet"}))
    match positionals:
        case ["bundle", "load", bundle, *_] if not engine.has_image(image.tag()):
            _load_controller_image(bundle, console, yes=bool(options & {"-y", "--yes"}))
            argv = [*argv, "--yes"]  # the command must not ask again
    if spec := requested_lab(argv):
        _check_host_ports(spec)
        if "--dry-run" not in options:
            _prepare_host(spec, console)
    if "--service" in options:  # otherwise the signal would be passed on as Ctrl-C
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    is_server = positionals[0] in _SERVERS or " ".join(positionals[:2]) in _SERVERS
    return session.run(argv, host_paths(argv), console, forward=is_server)


def _load_controller_image(bundle: str, console: Console, *, yes: bool) -> None:
    """Load the image from a bundle. It will run the command, so ask for consent first."""
    _consent.ask(console, [os.path.realpath(bundle)], yes=yes)
    offline_bundle.load_image(Path(bundle), image.tag(), console)


def _check_host_ports(spec: LabSpec) -> None:
    """Check the ports that a lab does not publish yet. The controller can only check the VM's."""
    ports = {(spec.api_port, "tcp"), *((p.host_port, p.protocol) for p in spec.ports)}
    if stored := _labs().get(spec.lab_name):
        ports -= {(p["host_port"], p["protocol"]) for p in stored.get("ports", ())}
        ports.discard((spec.api_port, "tcp"))
    inspection.require(host_access.check_ports(ports))


def _prepare_host(spec: LabSpec, console: Console) -> None:
    """Do the parts of `create` that cannot be done in the controller."""
    if spec.mounts:
        # The controller sees only the host paths that exist when it starts.
        create_directories(spec.mounts)
    if spec.images:
        # The user's credential helper exists only here. The nodes may already have listed images.
        listed = _labs().get(spec.lab_name, {}).get("images", ())
        image_load.pull([name for name in spec.images if name not in listed], console)


def host_paths(argv: Sequence[str]) -> list[str]:
    """Return the arguments and lab settings that may be paths on this host."""
    positionals, _ = _parse(argv)
    command = positionals[0]
    candidates = [_as_path(argument) for argument in _host_arguments(command, argv)]
    lab_settings = list(_labs().values())
    if spec := requested_lab(argv):
        lab_settings.append(spec.model_dump())
    for settings in lab_settings:
        candidates += _lab_paths(settings)
    if command == "class":
        candidates += _class_paths()
    return [path for path in candidates if path]


def _host_arguments(command: str, argv: Sequence[str]) -> list[str]:
    """Return a command's arguments, without those that it runs on a node or in a pod."""
    if command == "shell":
        return []
    arguments = list(argv[argv.index(command) + 1 :])
    if command == "kubectl" and "--" in arguments[:2]:
        arguments.remove("--")  # in `kubectl [LAB] -- ARGS`, kubectl itself reads ARGS
    return before_dashes(arguments)


def _as_path(argument: str) -> str:
    """Return the part that may be a path, such as `./data` of `--set=mounts=./data:/data`."""
    _, _, value = argument.rpartition("=")
    path, _, _ = value.partition(":")
    return path


def _lab_paths(settings: dict[str, Any]) -> list[str]:
    return [
        settings.get("overrides", ""),
        *(entry for entry in settings.get("addons", ()) if entry.startswith("/")),
        *(mount["host_path"] for mount in settings.get("mounts", ())),
    ]


def _class_paths() -> list[str]:
    """Return the course and the TLS files of every class."""
    found = []
    for file in paths.state_dir().glob("classes/*/class.json"):
        with suppress(OSError, ValueError, AttributeError):  # the command reports it
            stored = json.loads(file.read_bytes())
            found.append(stored.get("course_source") or stored.get("course"))
            address = stored.get("address") or {}
            found += [address.get("tls_cert", ""), address.get("tls_key", "")]
    return found


def requested_lab(argv: Sequence[str]) -> LabSpec | None:
    """Return the spec that a `create` command describes, or None for other or invalid commands."""
    positionals, _ = _parse(argv)
    if not positionals or positionals[0] != "create":
        return None
    with suppress(click.ClickException, LabtoolError):
        arguments = list(argv[argv.index("create") + 1 :])
        options = create.command.make_context("create", arguments).params
        if options["file"] and not options["file"].is_file():
            options["file"] = None  # a pipe can be read only once, by the command
        # The command asks for confirmation later, and may then need the files of these settings.
        return create.spec_from_options(options | {"allow_external": True})
    return None


def before_dashes(argv: Sequence[str]) -> list[str]:
    """Return the arguments that precede the first `--`, or all if there is none."""
    end = argv.index("--") if "--" in argv else len(argv)
    return list(argv[:end])


def _parse(argv: Sequence[str]) -> tuple[list[str], set[str]]:
    """Return the positional arguments and the option names that precede `--`."""
    args = before_dashes(argv)
    options = {arg.partition("=")[0] for arg in args if arg.startswith("-")}
    return [arg for arg in args if not arg.startswith("-")], options


def _targets_external_etcd(args: Sequence[str], options: set[str]) -> bool:
    """Return whether ETCDCTL_ENDPOINTS selects the cluster of an etcd command."""
    if not (os.environ.get("ETCDCTL_ENDPOINTS") and args and args[0] in _ETCD_CLIENTS):
        return False
    labs = _labs()
    if not labs:
        return True
    names_a_lab = any(arg in labs for arg in args)
    return not names_a_lab and bool(options & _ETCD_CONNECTION)


def _has_hosts(args: Sequence[str]) -> bool:
    """Return whether a class command is about a class whose labs are on other hosts."""
    has_hosts = {}  # by the name of the class
    for file in paths.state_dir().glob("classes/*/class.json"):
        with suppress(OSError, ValueError, AttributeError):  # the command reports it
            has_hosts[file.parent.name] = bool(json.loads(file.read_bytes()).get("hosts"))
    if args and args[0] == "create":
        name = args[1] if len(args) > 1 else ""
        return has_hosts.get(name, False)
    for arg in args[1:]:
        if arg in has_hosts:
            return has_hosts[arg]
    return any(has_hosts.values())  # the class's name was omitted


def _targets_ssh(argv: Sequence[str]) -> bool:
    """Return whether every lab that the command can be about runs on SSH hosts."""
    if spec := requested_lab(argv):
        return spec.provider == "ssh"
    positionals, _ = _parse(argv)
    command, *args = positionals
    labs = _labs()
    if command in _ALL_LABS:
        return False
    named = [labs[arg] for arg in args if arg in labs]
    providers = {settings.get("provider") for settings in named or labs.values()}
    return providers == {"ssh"}


def _labs() -> dict[str, dict[str, Any]]:
    """Read the stored settings of each lab, without importing the models."""
    specs = {}
    for file in paths.labs_dir().glob("*/topology.json"):
        with suppress(OSError, ValueError, KeyError, TypeError):
            specs[file.parent.name] = json.loads(file.read_bytes())["spec"]
    return specs
