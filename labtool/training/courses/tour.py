"""The guided tour: a built-in course for beginners, in scenarios/tour.

Its lessons are ordinary course scenarios, except that they share files and shell functions, and
that a script reverts them. They therefore need no save, and the user's own work on the lab stays.
"""

from __future__ import annotations

import difflib
import functools
import shlex
from dataclasses import replace
from pathlib import Path

from labtool import paths
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import IPV6
from labtool.provision.providers import Provider
from labtool.training.courses import catalog
from labtool.training.courses.model import Asset, Scenario
from labtool.training.courses.scripts import Runner
from labtool.training.scenarios import progress

PREFIX = "tour/"
_ADD_ONS = {"tour/add-ons": ("gateway", "storage", "metrics", "monitoring")}
# These lessons use m2, m3 or the load balancer. The others also run with one control-plane node.
_HA_LESSONS = {"tour/scheduler", "tour/kubelet", "tour/ports", "tour/quorum"}


def _directory() -> Path:
    return (paths.asset("scenarios") / "tour").resolve()


def _script(*names: str) -> str:
    """Join the shared functions and those of the named scripts that exist."""
    files = [_directory() / name for name in ("helpers.sh", *names)]
    return "".join(file.read_text(encoding="utf-8") for file in files if file.exists())


def _run(topology: Topology, provider: Provider, *names: str) -> str:
    """Run scripts for the nodes that the lab has now, which can change during a lesson."""
    groups = {
        "MASTERS": topology.masters,
        "NODES": topology.cluster_nodes,
        "BALANCERS": topology.balancers,
    }
    lines = [
        f"{key}={shlex.quote(' '.join(n.name for n in nodes))}" for key, nodes in groups.items()
    ]
    script = "\n".join([*lines, f"PACE={topology.patience}", _script(*names)])
    return Runner(topology, provider).shell(script)


@functools.cache
def lessons() -> tuple[Scenario, ...]:
    """Return the lessons in order."""
    root, helpers = _directory(), _script()
    assets = tuple(
        Asset(f"files/{file.name}", 0, f"/tour/{file.name}", "" if file.suffix else "755")
        for file in sorted((root / "files").iterdir())
    )
    return tuple(
        replace(
            scenario,
            id=PREFIX + scenario.directory.name,
            lesson=number,
            directory=root,
            assets=assets,
            pages=tuple(
                replace(page, verify=replace(page.verify, text=helpers + page.verify.text))
                if page.verify
                else page
                for page in scenario.pages
            ),
        )
        for number, scenario in enumerate(catalog.load(root).scenarios, start=1)
    )


def find(name: str) -> Scenario:
    """Return the lesson with this number, name or ID.

    Raises:
        UsageError: there is no such lesson.
    """
    by_name = {lesson.id.removeprefix(PREFIX): lesson for lesson in lessons()}
    by_number = {str(lesson.lesson): lesson for lesson in lessons()}
    key = name.lower().removeprefix(PREFIX).lstrip("0")
    if lesson := (by_name | by_number).get(key):
        return lesson
    raise UsageError(
        f"the tour has no lesson {name!r}",
        cause="lessons: " + ", ".join(f"{lesson.lesson} {n}" for n, lesson in by_name.items()),
        next_step=" ".join(["labtool learn --tour", *difflib.get_close_matches(key, by_name, 1)]),
    )


def mismatch(topology: Topology, lesson: Scenario | None = None) -> str:
    """Describe how a lab differs from those that a lesson, or the whole tour, is written for."""
    names = [node.name for node in (*topology.masters, *topology.balancers)]
    single, needs_ha = names == ["m1"], lesson is None or lesson.id in _HA_LESSONS
    components = {component.name for component in topology.components(topology.masters[0])}
    differences = {
        "only one control-plane node": single and needs_ha,
        "nodes other than m1, m2, m3, lb1 and workers": not single
        and names != ["m1", "m2", "m3", "lb1"],
        "external etcd": topology.etcd_external,
        "SSH hosts": not topology.has_containers,
        "a cluster from kubeadm": not topology.owns_pki,
        "CRI-O": bool(topology.cri_o_nodes),
        "no kube-proxy": "kube-proxy" not in components,
        "no pod network": not topology.pod_network,
        "no NetworkPolicy enforcement": not topology.policy_enforcer,
        "IPv6 as its primary family": topology.families[0] == IPV6,
    }
    return next((text for text, differs in differences.items() if differs), "")


def remedy(topology: Topology, lesson: Scenario) -> str:
    """Return the command that provides a lab for a lesson, or "" if this lab is suitable."""
    needed = _ADD_ONS.get(lesson.id, ())
    if mismatch(topology, lesson):
        options = [word for name in needed for word in ("--addon", name)]
        return shlex.join(["labtool", "create", "3-master", "--name", "beginner", *options])
    installed = {add_on.name for add_on in topology.addons}
    missing = [name for name in needed if name not in installed]
    return shlex.join(["labtool", "addon", "add", topology.name, *missing]) if missing else ""


def following(topology: Topology, number: int) -> Scenario | None:
    """Return the first lesson after this number that the lab supports."""
    return next((lesson for lesson in lessons()[number:] if not remedy(topology, lesson)), None)


def first_unsolved(topology: Topology) -> Scenario:
    """Return the first unsolved lesson that the lab supports, or else the first lesson."""
    solved = progress.solved(topology.name)
    unsolved = (one for one in lessons() if one.id not in solved and not remedy(topology, one))
    return next(unsolved, lessons()[0])


def require_suitable(topology: Topology, lesson: Scenario) -> None:
    """Fail if a lesson cannot run on a lab.

    Raises:
        UsageError: the lab has another layout, or lacks an add-on.
    """
    if command := remedy(topology, lesson):
        difference = mismatch(topology, lesson)
        raise UsageError(
            f"cannot start {lesson.id} on lab {topology.name}",
            cause=f"the lesson is written for a default 3-master lab, and this one has {difference}"
            if difference
            else "this lesson is optional, and needs add-ons",
            next_step=command,
        )


def require_intact(topology: Topology, provider: Provider) -> None:
    """Fail if the lab is broken, or has something that `clean_up` would delete.

    Raises:
        UsageError: it does.
    """
    from labtool.clients.kube import readiness  # noqa: PLC0415 - lightkube is slow to import

    failure = f"cannot start a lesson on lab {topology.name}"
    if pending := readiness.pending(topology):
        raise UsageError(
            f"{failure}: it is not ready ({', '.join(pending)})",
            next_step=f"labtool status {topology.name}",
        )
    if taken := _run(topology, provider, "inspect.sh").splitlines():
        raise UsageError(
            f"{failure}: its end would delete your {', '.join(taken)}",
            next_step="rename or delete that, and start the lesson again",
        )


def set_up(topology: Topology, provider: Provider, lesson: Scenario) -> None:
    """Record what a lesson may change, and create the objects that it starts with."""
    _run(topology, provider, "setup.sh", f"{lesson.id.removeprefix(PREFIX)}/setup.sh")


def clean_up(topology: Topology, provider: Provider) -> None:
    """Start the nodes and components that a lesson stopped, and delete its objects."""
    states = provider.states(topology)
    if stopped := [node for node in topology.nodes if states[node.name] != "running"]:
        provider.start(topology, stopped)
    _run(topology, provider, "cleanup.sh")
