"""Implements `labtool scenario start`, `check` and `reset` for practice scenarios.

`start` prepares the lab and injects the scenario's faults, `check` grades the learner's work, and
`reset` reverts everything. Scripts run on the nodes through a `ScriptRunner`, and can use the shell
helpers in scenarios/helpers.sh, such as `kc` (kubectl). An `Attempt` is the stored state of the
run.
"""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from itertools import groupby

from labtool import parallel, paths
from labtool.console import Console, Step
from labtool.errors import LabtoolError, UsageError
from labtool.model.kubeconfig import user_config
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.lab import published_kubeconfig
from labtool.model.state.operations import OperationKind
from labtool.operations.upgrade import packages
from labtool.provision.providers import Provider, require_running
from labtool.training.scenarios import attempts, baseline, failed_check, grading, library, progress
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.grading import CHECK_SECONDS, CheckResult, CheckState
from labtool.training.scenarios.model import FILE, NAMESPACE, Cleanup, Scenario, Symptom, TaskCheck
from labtool.training.scenarios.script_runner import ScriptRunner
from labtool.wait import poll

# The symptom must be seen this many times in a row; a transient one would not match the title.
REQUIRED_SIGHTINGS = 3
# A challenge's test waits before it fails, so fewer sightings suffice if they span this long.
_LASTING_SECONDS = 12
SYMPTOM_SECONDS = 150
RESET_SECONDS = 120
NAMESPACE_DELETION_SECONDS = 60
# Pods need the default ServiceAccount. If the previous scenario restarted the API server, the
# controller manager creates it only after its own restart and a new leader election.
_CREATE_NAMESPACE = """
kc create namespace "$NS"
soon 90 'kc -n "$NS" get serviceaccount default' || true
"""
# During a CA rotation, reset would later restore files from a CA that is no longer trusted.
CONFLICTS = (OperationKind.SCENARIO, OperationKind.ROTATION)
# Matches scripts that use the namespace: through $NS, or through a helpers.sh function that does.
_NAMESPACED = re.compile(
    r"\$\{?NS|\b(in_pod|deploy_server|push_image|from_registry|await_(rollout|policies)"
    r"|expect_(json|absent|rollout|access|only_\w+|no_\w+|traffic|dns|renewed))\b"
)
# The namespace controller starts after 5 s, when the next scenario may be running. Delete at once
# what would affect it: resource requests, node ports, host names, and Secrets, which tasks audit.
_DELETE_NAMESPACE = """
any_api
delete_cluster_objects
kc delete namespace "$NS" --ignore-not-found --wait=false
kc -n "$NS" delete pods,services,ingresses,secrets --all --now --wait=false || true
"""


# -- start -------------------------------------------------------------------------------------


def start(  # noqa: PLR0913 - two are options
    topology: Topology,
    provider: Provider,
    scenario: Scenario,
    console: Console,
    seed: str = "",
    *,
    save: str = "",
) -> Attempt:
    """Set up a scenario, inject its faults, and wait until its symptom appears.

    Equal seeds give equal tasks. Without a seed, each start differs. If `save` names a save
    of the lab as it is now, reset loads it.

    Raises:
        UsageError: another scenario is running, or the lab does not support this one.
        LabtoolError: the setup failed and was reverted.
    """
    runner = ScriptRunner(topology, provider, seed=seed or secrets.token_hex(8))
    with ExitStack() as on_failure, operations.lock(topology.name, conflicts=CONFLICTS):
        runner = _reserve(runner, scenario, console)
        attempt = Attempt(
            str(scenario.directory), runner.namespace, seed=runner.seed, baseline=save
        )
        if save:
            attempt = replace(attempt, baseline_time=baseline.time_of(topology.name, save))
        attempt.save(topology.name)
        try:
            with console.step("Prepare the lab"):
                attempt = _prepare(runner, scenario, attempt).save(topology.name)
            if scenario.symptom:
                with console.step("Wait for the symptom") as step:
                    _inject(runner, scenario, scenario.symptom, step)
            if scenario.volatile:
                attempt = replace(attempt, boots=grading.boot_ids(runner))
        except BaseException:
            console.info("   Setup failed; reverting changes")
            if save:  # a load takes the lock itself
                on_failure.callback(_load_baseline, topology, attempt, console)
            else:
                _undo(runner, scenario, attempt)
                operations.finish(topology.name, OperationKind.SCENARIO)
            raise
        return replace(attempt, began=time.time()).save(topology.name)


def runner_for(topology: Topology, provider: Provider, attempt: Attempt) -> ScriptRunner:
    """Return the runner for the scripts of a started scenario."""
    return ScriptRunner(topology, provider, attempt.namespace, attempt.seed)


def _reserve(runner: ScriptRunner, scenario: Scenario, console: Console) -> ScriptRunner:
    """Check that the lab can run the scenario, and return a runner with a free namespace."""
    topology, provider = runner.topology, runner.provider
    require_running(topology, provider, [node.name for node in topology.nodes])
    if unmet := runner.unmet_requirements(scenario):
        raise UsageError(
            f"{scenario.id} requires a lab like {scenario.lab}: {topology.name} has {unmet}",
            next_step=runner.remedy(scenario),
        )
    with console.step("Find a free namespace"):
        runner = replace(runner, namespace=_free_namespace(runner, scenario))
    _check_preconditions(runner, scenario)
    if scenario.previous_version and runner.previous:
        packages.add(topology, provider, console, runner.previous)
    library.copy_to_lab(topology.name, scenario.directory)
    failed_check.clear(topology.name)
    return runner


def _inject(runner: ScriptRunner, scenario: Scenario, symptom: Symptom, step: Step) -> None:
    for fault in scenario.faults:
        runner.run_step(fault)
        if fault.symptom:
            _wait_for_symptom(runner, scenario, fault.symptom, step)
    _wait_for_symptom(runner, scenario, symptom, step)


def _check_preconditions(runner: ScriptRunner, scenario: Scenario) -> None:
    """Stop before any change if the setup or the cleanup would destroy the user's work."""
    scripts = [("nodes", "expect_unused_node")] if scenario.blank else []
    for where, script in scripts + [(step.where, step.do) for step in scenario.requires]:
        for node in runner.nodes(where):
            if (result := runner.run(node, script, CHECK_SECONDS)).code:
                raise UsageError(
                    f"cannot start {scenario.id} on lab {runner.topology.name}",
                    cause=f"{node.name}: {(result.output + result.error).strip()}",
                    next_step=f"labtool create {scenario.lab} --name practice",
                )


def _free_namespace(runner: ScriptRunner, scenario: Scenario) -> str:
    """Return the first name that no namespace, terminating object or directory in /srv uses.

    A user's own scenario may depend on fixed names, so it waits until the previous scenario's
    namespaces and volumes are gone.
    """
    script = "kc get namespaces,persistentvolumes --show-kind"
    if not (paths.asset("scenarios") / scenario.id / FILE).is_file():
        gone = f"! {script} | grep -E '/{NAMESPACE}[ -].*Terminating' || ! sleep 1"
        script = f'soon {NAMESPACE_DELETION_SECONDS} "{gone}" >/dev/null || true\n{script}'
    result = runner.run(
        runner.topology.masters[0], script if runner.topology.creates_cluster else "true"
    )
    lab = runner.topology.name
    result.require(f"the API server of lab {lab} is not responding", f"labtool status {lab}")
    srv_listings = parallel.each(
        lambda node: runner.run(node, "ls /srv 2>/dev/null || true").output, runner.nodes("nodes")
    )
    taken = set(re.findall(r"namespace/(\S+)", result.output))
    taken |= set(re.findall(rf"/({NAMESPACE}(?:-\d+)?)\b.*Terminating", result.output))
    taken |= {name for listing in srv_listings for name in listing.split()}
    names = (NAMESPACE, *(f"{NAMESPACE}-{number}" for number in range(2, 99)))
    return next(name for name in names if name not in taken)


def _prepare(runner: ScriptRunner, scenario: Scenario, attempt: Attempt) -> Attempt:
    """Create the initial state, and record what reset must restore."""
    if scenario.has_namespace:
        runner.run_checked(runner.topology.masters[0], _CREATE_NAMESPACE)
    if scenario.kind == "build":
        runner.run_checked(runner.nodes(scenario.begin)[0], 'mkdir -p "/srv/$NS"')
    lasting = [] if attempt.baseline else _lasting_checks(runner, scenario)
    for step in scenario.prepare:
        runner.run_step(step)
    backups = tuple(_back_up(runner, fault) for fault in scenario.reverted)
    # Record which checks pass before the faults are injected; reset waits for them to pass again.
    passing = tuple(n for n in lasting if _passes(runner, scenario.checks[n]))
    return replace(attempt, kept=backups, held=passing, uids=_uids(runner, scenario.keeps))


def _back_up(runner: ScriptRunner, fault: Cleanup) -> dict[str, str]:
    """Return an archive of the files that a fault changes, by node name."""
    if not fault.files:
        return {}
    return {node.name: runner.pack(node, fault.files) for node in runner.nodes(fault.where)}


def _lasting_checks(runner: ScriptRunner, scenario: Scenario) -> list[int]:
    """Return the indexes of the checks that do not need the namespace, which reset deletes.

    A check can use the namespace without naming it, such as through a node port. It then fails
    while the namespace is empty, so call this before the `prepare` steps.
    """
    if scenario.blank:  # reset deletes the whole cluster
        return []
    fills_namespace = any(_NAMESPACED.search(step.do) for step in scenario.prepare)
    return [
        number
        for number, item in enumerate(scenario.checks)
        if not _NAMESPACED.search(item.look)
        and (item.verify or not fills_namespace or _passes(runner, item))
    ]


def _passes(runner: ScriptRunner, item: TaskCheck) -> bool:
    return grading.run_check(runner, item).state is CheckState.PASSED


def _uids(runner: ScriptRunner, keeps: Sequence[str]) -> dict[str, str]:
    """Return the UID of each object, or an empty string if it does not exist."""
    if not keeps:
        return {}
    script = f"any_api; _print_uids {' '.join(keeps)}"
    result = runner.run(runner.topology.masters[0], script, CHECK_SECONDS)
    output = result.require("failed to read the scenario's objects")
    rows = [row.partition(" ") for row in output.splitlines()]
    return {name: uid for name, _, uid in rows if name in keeps}


def _wait_for_symptom(
    runner: ScriptRunner, scenario: Scenario, symptom: Symptom, step: Step
) -> None:
    node, *others = runner.nodes(symptom.where)
    if others:
        raise UsageError(
            f"the symptom of {scenario.id} must be checked on one node, but `where` selects "
            f"{len(others) + 1}",
            next_step=f"edit {scenario.directory / FILE}",
        )
    seen, output, absent_at = 0, "", time.monotonic()
    for _ in poll(SYMPTOM_SECONDS * runner.topology.patience, every=1):
        result = runner.run(node, symptom.shows, CHECK_SECONDS)
        seen = seen + 1 if result.code == 0 else 0
        absent_at = absent_at if seen else time.monotonic()
        output = result.output
        step.update(f"seen {seen} of {REQUIRED_SIGHTINGS} times")
        has_lasted = time.monotonic() - absent_at > _LASTING_SECONDS * runner.topology.patience
        if seen == REQUIRED_SIGHTINGS or (scenario.challenge and has_lasted):
            return
    raise LabtoolError(
        f"timed out waiting for the symptom of {scenario.id} on {node.name}",
        cause="\n".join(output.strip().splitlines()[-5:]),
    )


# -- check -------------------------------------------------------------------------------------


def was_restarted(topology: Topology, provider: Provider, attempt: Attempt) -> bool:
    """Return whether a restart of the lab may have removed the faults of an unsolved scenario."""
    runner = runner_for(topology, provider, attempt)
    return not attempt.solved and bool(grading.has_restarted(runner, attempt.boots))


def require_gradable(topology: Topology, provider: Provider, attempt: Attempt) -> None:
    """Raise UsageError if the checks would award points for what a restart of the lab did."""
    if was_restarted(topology, provider, attempt):
        raise UsageError(
            f"cannot check {attempt.scenario.id} on lab {topology.name}",
            cause="the lab was restarted, which may have changed the task",
            next_step=f"labtool scenario retry {topology.name}, which starts it over",
        )


def check(topology: Topology, provider: Provider, attempt: Attempt) -> list[CheckResult]:
    """Run the scenario's checks without changing the lab, and record a first success.

    Call `require_gradable` before you show the results to a learner.
    """
    runner, scenario = runner_for(topology, provider, attempt), attempt.scenario
    unready = grading.unready_api_servers(runner, attempt.api_servers)
    results = _run_settled(runner, scenario.checks)
    is_revealed = len(results) == len(scenario.checks) or not scenario.challenge
    if attempt.uids and is_revealed:
        results.append(_check_protected_objects(runner, attempt.uids))
    # Most scripts cannot tell a failed request from a wrong answer.
    # So a failure counts only if the API servers were ready both before and after the checks.
    if not unready:
        unready = grading.unready_api_servers(runner, attempt.api_servers)
    if unready:
        reason = f"the API server on {unready[0]} is not ready"
        results = [
            r if r.state is CheckState.PASSED else CheckResult(r.check, CheckState.UNKNOWN, reason)
            for r in results
        ]
    if failed := next((r for r in results if r.state is not CheckState.PASSED), None):
        failed_check.record(topology.name, failed.claim_in, failed.detail)
    elif attempt.began and not (attempt.solved or was_restarted(topology, provider, attempt)):
        seconds = attempts.seconds_since(attempt.began)
        if attempts.current(topology.name) == attempt:  # not an exam task in the background
            replace(attempt, solved=seconds).save(topology.name)
        progress.record(scenario.id, seconds, attempt.hints, topology.name)
        if scenario.challenge:
            run = progress.ChallengeRun(scenario.id, round(seconds), attempt.hints)
            progress.record_challenge(run, topology.name)
    return results


def _run_settled(runner: ScriptRunner, checks: Sequence[TaskCheck]) -> list[CheckResult]:
    """Run the checks, and repeat them once if a failure came too soon after a change."""
    started = time.monotonic()
    results = _run_stages(runner, checks)
    # `labtool verify` has its own retries.
    has_failure = any(r.state is CheckState.FAILED and r.check and r.check.look for r in results)
    if has_failure and (seconds := grading.seconds_until_settled(runner, started)):
        time.sleep(seconds)
        return _run_stages(runner, checks)
    return results


def _run_stages(runner: ScriptRunner, checks: Sequence[TaskCheck]) -> list[CheckResult]:
    """Run the checks up to the first stage that does not pass."""
    results: list[CheckResult] = []
    for _, stage in groupby(checks, key=lambda item: item.stage):
        results += parallel.each(lambda item: grading.run_check(runner, item), [*stage])
        if any(result.state is not CheckState.PASSED for result in results):
            break
    return results


def _check_protected_objects(runner: ScriptRunner, uids: dict[str, str]) -> CheckResult:
    """Check that no protected object was deleted or recreated."""
    try:
        current = _uids(runner, tuple(uids))
    except LabtoolError as error:
        return CheckResult(None, CheckState.UNKNOWN, error.cause or error.what)
    if replaced := [name for name, uid in uids.items() if current.get(name) != uid]:
        return CheckResult(None, CheckState.FAILED, ", ".join(replaced))
    return CheckResult(None, CheckState.PASSED)


# -- reset -------------------------------------------------------------------------------------


def reset(topology: Topology, provider: Provider, attempt: Attempt, console: Console) -> None:
    """Revert the scenario, whatever the learner did, and wait until the lab has recovered.

    Raises:
        LabtoolError: the lab did not recover. The error suggests how to repair it.
    """
    if attempt.baseline:
        with operations.lock(topology.name, {OperationKind.LOAD}):
            replace(attempt, began=0.0).save(topology.name)
        _load_baseline(topology, attempt, console)
        return
    with operations.lock(topology.name):
        runner, scenario = runner_for(topology, provider, attempt), attempt.scenario
        # After an interruption, a reverted fault must not count as the learner's repair.
        replace(attempt, began=0.0).save(topology.name)
        try:
            with console.step("Reset the scenario") as step:
                _undo(runner, scenario, attempt)
                _wait_for_recovery(runner, _baseline_checks(runner, scenario, attempt), step)
        except LabtoolError as error:
            # Stopped nodes are the most common cause, and that error has its own next step.
            require_running(topology, provider, [node.name for node in topology.nodes])
            error.next_step = (
                f"rerun `labtool create` for lab {topology.name} to restore its files (data is "
                "kept), then retry this command"
            )
            raise
        operations.finish(topology.name, OperationKind.SCENARIO)


def _load_baseline(topology: Topology, attempt: Attempt, console: Console) -> None:
    restored = baseline.restore(topology.name, attempt.baseline, console, attempt.baseline_time)
    user_config.refresh(published_kubeconfig(restored), restored.context)


def _undo(runner: ScriptRunner, scenario: Scenario, attempt: Attempt) -> None:
    """Revert the faults in reverse order, then delete what was created for the scenario."""
    for number in reversed(range(len(scenario.reverted))):
        # There is no backup if the setup failed, or if the author has since added a fault.
        backup = attempt.kept[number] if number < len(attempt.kept) else {}
        _revert(runner, scenario.reverted[number], backup)
    if scenario.blank:
        parallel.each(
            lambda node: runner.run_checked(node, "reset_node"), runner.existing_nodes("nodes")
        )
    if scenario.kind == "build":
        for node in runner.existing_nodes(scenario.begin):
            runner.run_checked(node, 'rm -rf "/srv/${NS:?}"')
    if scenario.has_namespace:
        runner.run_checked(runner.topology.masters[0], _DELETE_NAMESPACE)


def _revert(runner: ScriptRunner, fault: Cleanup, backup: dict[str, str]) -> None:
    """Restore a fault's files and run its `undo` script, on each of its nodes."""

    def revert_on(node: Node) -> None:
        changed = node.name in backup and runner.unpack(node, backup[node.name])
        if fault.undo:
            runner.run_checked(node, f"CHANGED={int(changed)}\n{fault.undo}")

    parallel.each(revert_on, runner.existing_nodes(fault.where))


def _baseline_checks(runner: ScriptRunner, scenario: Scenario, attempt: Attempt) -> list[TaskCheck]:
    """Return the checks that passed initially, except for removed checks and nodes."""
    passing = [item for number, item in enumerate(scenario.checks) if number in attempt.held]
    return [item for item in passing if item.verify or runner.existing_nodes(item.where)]


def _wait_for_recovery(runner: ScriptRunner, checks: Sequence[TaskCheck], step: Step) -> None:
    """Wait until the checks that passed before the faults were injected pass again."""
    pending = list(checks)
    for _ in poll(RESET_SECONDS * runner.topology.patience, every=1):
        results = [grading.run_check(runner, item) for item in pending]
        failing = [result for result in results if result.state is not CheckState.PASSED]
        pending = [result.check for result in failing if result.check]
        if checks:
            step.update(f"{len(checks) - len(pending)} of {len(checks)} checks passed")
        if not failing:
            return
    raise LabtoolError(f"the lab did not recover after the reset: {failing[0].detail}")
