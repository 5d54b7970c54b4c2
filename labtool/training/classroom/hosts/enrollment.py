"""Adds the hosts of an inventory to a class.

A wrong entry must not disconnect students. A host therefore keeps its stored SSH settings until the
new ones are known to lead to it. Each host proves which one it is with a fingerprint of its
"share", the part of the class that is stored there.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations.saves import offline_bundle
from labtool.training.classroom import blueprint, record
from labtool.training.classroom.hosts import mirror, outgoing, preparation, remote, share, ssh
from labtool.training.classroom.record import Classroom, Host


@dataclass(frozen=True, slots=True)
class Request:
    """The options of `class create` that add hosts."""

    inventory: Path
    accept_new: bool
    one_per_host: bool
    bundle: Path | None


def with_hosts(classroom: Classroom, request: Request, console: Console, *, yes: bool) -> Classroom:
    """Install labtool on an inventory's hosts, and return the class with them added."""
    name = classroom.name
    _validate(classroom, request, console)
    listed = ssh.configure(
        classroom, request.inventory, console, accept_new=request.accept_new, yes=yes
    )
    reachable = _log_in(classroom, listed, console)
    configs = {host: ssh.candidate_config(name, host) for host in reachable}
    preparation.install(record.directory(name), configs, console)
    _check_identities(classroom, reachable, console, yes=yes)
    hosts = {host.name: host for host in classroom.hosts}
    for host in reachable:
        kept = hosts[host].model_dump(include={"token", "state"}) if host in hosts else {}
        hosts[host] = Host(name=host, **kept)
        ssh.adopt_candidate(name, host)
        mirror.set_problem(name, host, "")
    fields = {
        "hosts": tuple(hosts.values()),
        "one_per_host": classroom.one_per_host or request.one_per_host,
        "bundle": str(request.bundle.absolute()) if request.bundle else classroom.bundle,
    }
    return classroom.model_copy(update=fields)


def _validate(classroom: Classroom, request: Request, console: Console) -> None:
    if classroom.students and not classroom.hosts:
        raise UsageError(
            f"class {classroom.name} has its labs on this computer",
            next_step="use another class name",
        )
    if settings := blueprint.credential_settings(classroom.spec):
        raise UsageError(
            "credentials are not copied to the hosts of a class",
            next_step=f"remove {', '.join(settings)}, and pass the images with --bundle",
        )
    if any("@" in mirror for mirror in classroom.spec.get("downloads", {}).get("mirrors", ())):
        raise UsageError(
            "the login in downloads.mirrors is not copied to the hosts, where students can be root",
            next_step="remove it, and pass the downloads with --bundle",
        )
    if request.bundle:
        offline_bundle.read_contents(request.bundle)
    outgoing.review(classroom, classroom.course or classroom.course_source, console)


def _log_in(classroom: Classroom, hosts: list[str], console: Console) -> list[str]:
    """Return the hosts that accept a login. Only those that the class already has may fail."""
    errors = remote.each(
        "", lambda host: ssh.run(classroom, host, ["true"], candidate=True), hosts, console
    )
    known = {host.name for host in classroom.hosts}
    errors_of_new_hosts = {host: error for host, error in errors.items() if host not in known}
    advice = "correct their entries in the inventory; --accept-new accepts unknown host keys"
    remote.require_success(errors_of_new_hosts, "cannot log in to", advice)
    for host, error in errors.items():
        console.warn(f"skipping host {host}: {error}")
    return [host for host in hosts if host not in errors]


def _check_identities(
    classroom: Classroom, hosts: list[str], console: Console, *, yes: bool
) -> None:
    """Reject entries that lead to the wrong host, and confirm the replacement of lost labs."""
    fingerprints = {}

    def check(host: str) -> None:
        argv = [ssh.LABTOOL, "class", "host", "identify", classroom.name]
        fingerprints[host] = ssh.run(classroom, host, argv, candidate=True).output.strip()
        _require_same_host(classroom, host, fingerprints[host])

    errors = remote.each("", check, hosts, console)
    advice = "check their addresses and users in the inventory; the class was not changed"
    remote.require_success(errors, "cannot use", advice)
    for host in hosts:
        students = _students_with_labs(classroom, host)
        if students and not fingerprints[host]:
            console.warn(f"the host that is listed as {host} does not have the labs of {students}")
            console.confirm(
                "Give them new labs there? Links, progress and scores are kept.", yes=yes
            )


def _require_same_host(classroom: Classroom, host: str, fingerprint: str) -> None:
    """Compare an entry with the share that it leads to. An empty fingerprint means no share."""
    if not fingerprint:
        students = _students_with_labs(classroom, host)
        if students and host in remote.available(classroom):
            raise UsageError(
                f"its entry leads to a host without labs, but those of {students} are still "
                "at its stored address. To give them new labs instead, list the new host under "
                f"another name, and add --remove-host {host}"
            )
        return
    owners = {share.fingerprint(known.token): known.name for known in classroom.hosts}
    if fingerprint not in owners:
        raise UsageError(
            f"it already has another class named {classroom.name}; use another host or class name"
        )
    if owners[fingerprint] != host:
        raise UsageError(
            f"its entry leads to host {owners[fingerprint]}: two addresses are swapped, "
            "or that host is listed under two names"
        )


def _students_with_labs(classroom: Classroom, host: str) -> str:
    return ", ".join(student.name for student in classroom.students_on(host) if student.builds)
