"""Rehearses an upgrade: checks the original, then verifies, upgrades and verifies its copy."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labtool import verify
from labtool.clients.kube import blank, json_client
from labtool.console import Console, summarize
from labtool.diagnosis.facts import setup_reader
from labtool.diagnosis.render.shell.script import Logins
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.node_layout import is_from_kubespray
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import Versions
from labtool.model.state import operations
from labtool.operations import lifecycle, power
from labtool.operations.lifecycle import stock
from labtool.operations.lifecycle.crash_watch import CrashWatch
from labtool.operations.saves import catalog
from labtool.operations.saves.create import save_lab
from labtool.provision.providers import require_running
from labtool.provision.providers.docker import DockerProvider
from labtool.rehearsal import check, settings
from labtool.rehearsal import original as originals
from labtool.rehearsal.copy import creation, record
from labtool.rehearsal.copy.record import Record
from labtool.rehearsal.original import Original
from labtool.rehearsal.upgrade import availability, lost_settings, runbook
from labtool.rehearsal.upgrade.availability import Availability
from labtool.rehearsal.upgrade.execution import Upgrade
from labtool.rehearsal.upgrade.report import Outcome, Report

SAVE = "before-upgrade"
# This file exists on the first node once an upgrade has begun. A load of `SAVE` removes it.
_STARTED = "/var/lib/labtool-rehearsal"


def on_new_copy(  # noqa: PLR0913 - the inputs come from different sources
    original: Original,
    logins: Logins,
    request: creation.Request,
    requested: str,
    console: Console,
    *,
    keep: bool,
) -> Report:
    """Copy a cluster, and rehearse on the copy. Without `keep`, a copy that passes is deleted."""
    targets = check.steps(check.current_version(original), requested, console)
    topology, made = creation.create(original, logins, request, console)
    report = _rehearse(made, made.initial, targets, console)
    if report.passed and not keep:
        catalog.remove(topology.name, SAVE)
        lifecycle.delete(topology.name, [DockerProvider()], console)
    return report


def on_copy(topology: Topology, requested: str, console: Console) -> Report:
    """Rehearse on an existing copy, with the changes that the user has made to it."""
    name, provider = topology.name, DockerProvider()
    made = record.read(name)
    targets = check.steps(check.current_version(made.original), requested, console)
    require_running(topology, provider, [node.name for node in topology.nodes])
    if not provider.execute(topology, topology.masters[0], ["test", "-e", _STARTED]).code:
        raise UsageError(
            f"an upgrade has already run on lab {name}",
            next_step=f"labtool load {name} {SAVE}, make your corrections, and try again",
        )
    with console.step(f"Read {name}"):
        copy = originals.read(topology, provider)
    return _rehearse(made, copy, targets, console)


def _rehearse(
    made: Record, copy: Original, targets: Sequence[Versions], console: Console
) -> Report:
    initial = made.initial.setup
    changed = settings.changes(settings.of_cluster(initial), settings.of_cluster(copy.setup))
    corrections = (*map(str, changed), *settings.object_changes(initial, copy.setup))
    prediction = _prediction(made, copy, targets[-1], console)
    save_lab(copy.topology, console, SAVE, replace=True, quick=False)
    passing = _verify(copy.topology, console)
    not_rehearsed = list(_gaps(made, passing))
    has_fewer_nodes = len(copy.topology.cluster_nodes) < len(made.original.topology.cluster_nodes)
    patches = _patch_directories(made, copy)
    outcomes: list[Outcome] = []
    for target in targets:
        if outcomes:
            copy = originals.read(copy.topology, DockerProvider())
        upgrade = Upgrade(copy, DockerProvider(), console, has_fewer_nodes=has_fewer_nodes)
        outcomes.append(_step(upgrade, copy, target, passing, console))
        not_rehearsed += upgrade.not_rehearsed
        if outcomes[-1].failure or outcomes[-1].regressions:
            break
    report = Report(
        original=made.original.topology.name,
        lab=copy.topology.name,
        prediction=prediction,
        outcomes=tuple(outcomes),
        corrections=corrections,
        not_rehearsed=tuple(dict.fromkeys(not_rehearsed)),
        differences=made.differences,
    )
    if not report.passed:
        return report
    return replace(report, runbook=runbook.write(made, report, patches))


def _patch_directories(made: Record, copy: Original) -> dict[str, str]:
    """Return --patches for each original node: its own, unless the user changed the copy's."""
    original = made.original
    directories = {name: check.patches_directory(original, name) for name in original.setup.nodes}
    for name, node in copy.setup.nodes.items():
        initial = made.initial.setup.nodes.get(name)
        if initial and node.patches and node.patches != initial.patches:
            directories |= dict.fromkeys(made.originals[name], check.patches_directory(copy, name))
    return directories


def _gaps(made: Record, before: verify.Report) -> Iterator[str]:
    """Yield what the copy cannot show, whatever the upgrade does."""
    topology = made.original.topology
    copied = {name for group in made.originals.values() for name in group}
    if omitted := [node.name for node in topology.cluster_nodes if node.name not in copied]:
        yield f"the upgrade of {summarize(omitted)}, which the copy lacks"
    if patches := sorted(set(_omitted_patches(made))):
        yield f"the patches {summarize(patches)}, which the copy lacks"
    if budgets := list(_budgets_without_pods(made)):
        yield f"the PodDisruptionBudgets {summarize(budgets)}, whose pods have no stand-ins"
    if is_from_kubespray(topology):
        yield "Kubespray's playbook, which also rewrites files and objects from its own variables"
    if failing := [result.id for result in before.failed]:
        yield f"what these checks cover, as they fail even before the upgrade: {summarize(failing)}"


def _omitted_patches(made: Record) -> Iterator[str]:
    """Yield the path of each patch that a node of the copy did not get."""
    for name, node in made.initial.setup.nodes.items():
        for source in made.originals.get(name, ())[:1]:
            yield from made.original.setup.nodes[source].patches.keys() - node.patches.keys()


def _budgets_without_pods(made: Record) -> Iterator[str]:
    """Yield each budget that has pods in the original, but none in the copy."""
    for budget in made.original.setup.objects.get("poddisruptionbudgets", ()):
        name, namespace = budget["metadata"]["name"], budget["metadata"]["namespace"]
        copied = made.initial.setup.find("poddisruptionbudgets", name, namespace)
        before, after = (obj.get("status", {}).get("expectedPods") for obj in (budget, copied))
        if before and not after:
            yield f"{namespace}/{name}"


def _prediction(made: Record, copy: Original, target: Versions, console: Console) -> check.Result:
    """Check the original, and omit the findings that the user has resolved on the copy."""
    result = check.run(made.original, target, console)
    if copy is made.initial or not result.findings:
        return result

    def subjects(cluster: Original) -> set[tuple[str, ...]]:
        return set(map(_subject, check.run(cluster, target, console).findings))

    resolved = subjects(made.initial) - subjects(copy)
    return replace(
        result, findings=tuple(f for f in result.findings if _subject(f) not in resolved)
    )


def _subject(finding: check.Finding) -> tuple[str, ...]:
    return finding.id, finding.file, finding.object, finding.field


def _verify(topology: Topology, console: Console) -> verify.Report:
    with console.step(f"Verify {topology.name}") as step:
        report = verify.run(topology, (), Console(quiet=True))
        passed = sum(result.passed for result in report.results)
        step.update(f"{passed} of {passed + len(report.failed)} checks passed")
    return report


def _step(
    upgrade: Upgrade, copy: Original, target: Versions, passing: verify.Report, console: Console
) -> Outcome:
    """Upgrade the copy by one version, and compare it with its earlier state."""
    topology, provider = copy.topology, DockerProvider()
    with operations.lock(topology.name):
        provider.execute(topology, topology.masters[0], ["touch", _STARTED])
        upgrade.prepare(target)
        old_defaults = lost_settings.defaults(topology, provider)
        _store_secret(topology)
        started, failure = time.monotonic(), None
        with availability.client(topology) as samples:
            try:
                upgrade.run(target.kubernetes)
                topology = blank.require_cluster(topology, provider)
                watch = CrashWatch(topology, provider)
                power.wait_ready(topology, console, None, watch.check)
                stock.wait_until_usable(topology, provider, console, watch.check)
            except LabtoolError as error:
                failure = error
        ended = time.monotonic()
    kubeadms = old_defaults, lost_settings.defaults(topology, provider)
    after = setup_reader.read(topology, provider)
    upgrade.not_rehearsed += [
        f"whether {name} lost a setting: {why}" for name, why in after.unread.items()
    ]
    outcome = Outcome(
        version=target.kubernetes,
        seconds=round(ended - started, 1),
        availability=Availability.of(samples, ended),
        lost_settings=tuple(
            map(str, lost_settings.find(copy.setup, after, kubeadms, target.kubernetes))
        ),
    )
    if failure:
        return replace(outcome, failure=failure.what, output=tuple(failure.cause.splitlines()))
    passed = {result.id for result in passing.results if result.passed}
    results = [result for result in _verify(topology, console).results if result.id in passed]
    regressions = {
        r.id: r.failure.what if r.failure else r.skipped for r in results if not r.passed
    }
    return replace(outcome, regressions=regressions)


def _store_secret(topology: Topology) -> None:
    """Store a Secret, so that an API server that loses its encryption key fails."""
    with json_client.connect(topology, retry=True) as api:
        secret = {"metadata": {"name": "labtool-rehearsal"}, "stringData": {"key": "value"}}
        api.send("POST", json_client.resource_path("v1", "secrets", "default"), json=secret)
