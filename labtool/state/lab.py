"""Finds labs and keeps their state folder."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from filelock import FileLock

from labtool import paths
from labtool.errors import LabtoolError, SpecError, UsageError
from labtool.kubeconfig.user_config import is_own
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.spec import names

_READY = "ready"
# Not spelled out: a lab's name needn't be that of its topology.
_RESUME = "run the same labtool create command again to resume"
_ETCD_IDS = "etcd-token"
_ETCD_CLIENT = "etc_kubernetes_pki_etcd_healthcheck-client"


def state(topology: Topology) -> Path:
    """The lab's state folder."""
    return paths.lab_dir(topology.name)


def kubeconfig(topology: Topology) -> Path:
    """The kubeconfig that reaches the lab from this host; other labs are taken out of it.

    Raises:
        LabtoolError: the lab isn't made so far.
    """
    own = state(topology) / "pki" / "admin.conf"
    if not own.exists():
        raise LabtoolError(
            f"lab {topology.name} has no kubeconfig yet: {own}",
            next_step=_RESUME,
        )
    if not is_own(own, topology.context, topology.api_server):
        from labtool import pki  # noqa: PLC0415 - cryptography costs a tenth of a second

        if own.with_name("ca.key").exists():
            store = pki.Store(own.parent, topology.spec["pki"]["algorithm"])
            pki.write_admin_kubeconfig(store, topology.name, topology.api_server)
    return own


def published_kubeconfig(topology: Topology) -> Path:
    """The kubeconfig for the user's own clients, which run outside the controller container."""
    own = kubeconfig(topology)
    if topology.api_server == topology.published_api:
        return own
    text = own.read_text(encoding="utf-8").replace(topology.api_server, topology.published_api)
    published = own.with_name("published.conf")
    paths.write_private(published, text.encode())
    return published


def etcd_client(topology: Topology, member: Node) -> tuple[Path, Path, Path]:
    """The CA to trust, and the certificate and key by which labtool itself comes to etcd.

    Those of a member's health check; they may not be there yet (labtool.pki).
    """
    base = state(topology) / "pki" / "nodes" / member.name / _ETCD_CLIENT
    ca = state(topology) / "pki" / "etcd-ca.crt"
    return ca, base.with_suffix(".crt"), base.with_suffix(".key")


def has_keys(topology: Topology) -> bool:
    """Whether a lab's keys are here."""
    return (state(topology) / "pki" / "ca.key").exists()


def require_keys(topology: Topology) -> None:
    """Stop where a lab runs whose keys this user doesn't have: no new ones would fit it.

    Raises:
        LabtoolError: the state folder is lost, or the lab is another user's.
    """
    if not has_keys(topology):
        folder = state(topology) / "pki"
        raise LabtoolError(
            f"lab {topology.name} exists, but its state directory is missing",
            cause=f"its keys are not in {folder}",
            next_step="restore the directory from a backup, or copy your data from the nodes "
            f"(docker exec -it {topology.masters[0].machine} bash -l: kubectl and etcdctl work "
            f"there) and run labtool delete {topology.name}",
        )


def current(made: Topology) -> Topology:
    """A lab as its last change left it.

    Its network's label says what was decided when it was made, and can't be changed. The state
    folder has the lab as it is now, where it agrees in all that can't change either: another
    lab of this name, or none, is no later state of this one.
    """
    try:
        kept = Topology.read((state(made) / "topology.json").read_text(encoding="utf-8"))
    except OSError:
        return made
    return kept if kept and kept.fixed() == made.fixed() else made


def known() -> list[Topology]:
    """Every lab that this user's state folder knows of; needs no engine."""
    files = sorted(paths.labs_dir().glob("*/topology.json"))
    labs = (Topology.read(f.read_text(encoding="utf-8")) for f in files)
    return [topology for topology in labs if topology]


def folders() -> list[str]:
    """The names of all state folders, also of labs that this version can't read."""
    return sorted(f.parent.name for f in paths.labs_dir().glob("*/topology.json"))


def find(name: str | None, others: Iterable[Topology] = ()) -> Topology:
    """The lab with this name, or the only one there is.

    Args:
        name: None where the user left it out.
        others: labs that a provider knows, so that one whose state folder is lost is found.

    Raises:
        UsageError: there is none, or several and no name.
    """
    labs = {t.name: t for t in (*known(), *(current(t) for t in others))}
    if name is None:
        if len(labs) == 1:
            return next(iter(labs.values()))
        if not labs:
            raise UsageError("no labs found", next_step="labtool create 3-master")
        raise UsageError(
            f"more than one lab exists: {', '.join(labs)}",
            next_step="pass the lab name as the first argument",
        )
    if name in labs:
        return labs[name]
    if why := names.complaint(name):
        raise SpecError("command line", [f"name: {why}"])
    there = f"existing labs: {', '.join(labs)}" if labs else "no labs exist"
    raise UsageError(f"lab {name!r} not found; {there}", next_step="labtool list")


def save(topology: Topology) -> Path:
    """Write the topology to the state folder; return the folder."""
    folder = paths.private_dir(state(topology))
    target = folder / "topology.json"
    text = json.dumps(topology.as_dict(), indent=2)
    if not target.exists() or target.read_text(encoding="utf-8") != text:
        paths.write_private(target, text.encode(), lasting=True)
    return folder


def note_etcd_token(topology: Topology, token: str) -> None:
    """Keep what the ids of etcd's members are made of since a restore."""
    (state(topology) / _ETCD_IDS).write_text(token, encoding="ascii")


def etcd_token(name: str, state_folder: Path) -> str:
    """What the ids of etcd's members are made of: since a restore something else than before."""
    path = state_folder / _ETCD_IDS
    return path.read_text(encoding="ascii") if path.exists() else f"labtool-{name}"


def mark_ready(topology: Topology) -> None:
    """Note that creation went through to its end."""
    mark_begun(state(topology))


def mark_begun(state_folder: Path) -> None:
    """The same, by the lab's state folder."""
    (state_folder / _READY).write_text(time.strftime("%Y-%m-%dT%H:%M:%S%z"), encoding="ascii")


def is_ready(topology: Topology) -> bool:
    """Whether creation ever went through to its end."""
    return has_begun(state(topology))


def require_created(topology: Topology) -> None:
    """Stop where no cluster was ever finished that could come back.

    Raises:
        UsageError: creation was interrupted, or failed.
    """
    if not is_ready(topology):
        raise UsageError(
            f"lab {topology.name} is incomplete: create was interrupted or failed",
            next_step=f"{_RESUME}; or labtool delete {topology.name}",
        )


def has_begun(state_folder: Path) -> bool:
    """The same, by the lab's state folder; a member of etcd without data isn't new any more."""
    return (state_folder / _READY).exists()


def begin_anew(topology: Topology) -> None:
    """Note that nobody has any data: creation starts from the beginning."""
    (state(topology) / _READY).unlink(missing_ok=True)


def forget(name: str) -> None:
    """Remove the state folder, and those that were about to take its place or to go."""
    for folder in (paths.lab_dir(name), *aside(name)):
        shutil.rmtree(folder, ignore_errors=True)


def forget_empty(topology: Topology) -> None:
    """Remove a state folder that nothing was written to so far."""
    with suppress(OSError):
        state(topology).rmdir()


def aside(name: str) -> tuple[Path, Path]:
    """Where a state folder is made that will replace the present one, and where that goes."""
    return paths.labs_dir() / f".{name}.incoming", paths.labs_dir() / f".{name}.outgoing"


@contextmanager
def planning() -> Iterator[None]:
    """Let nobody choose addresses until those of this lab are reserved in the engine.

    By the cache, which labtools with different state folders share more often than not.
    """
    paths.cache_dir().mkdir(parents=True, exist_ok=True)
    with FileLock(paths.cache_dir() / ".plan.lock"):
        yield
