"""Compares labtool's operations on a `3-master` lab with upstream's procedures on the same nodes.

    python bench/speed.py [--rounds 3] [--only labtool|baselines] [--profile] [ROW ...]

Run it on an idle host. Each round measures every row and its baseline once, and the last lines are
a Markdown table of the medians. Rows that have no procedure in bench/baselines.py are compared
with the row `kubeadm`, which creates the cluster.
"""

from __future__ import annotations

import argparse
import secrets
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import baselines
import floor
from failed_requests import counted
from measurement import Measurement, command, labtool, measure, temporary_lab
from nodes import NAME, lose_quorum, run_on

from labtool import process
from labtool.model.spec.versions import DEFAULT, RELEASES, images, minor
from labtool.model.state import lab
from labtool.provision import artifacts
from labtool.provision.artifacts.container_images import engine_images

CREATE = ("create", "3-master", "--name", NAME, "--no-kubeconfig")
PREVIOUS_RELEASE, RELEASE = f"v1.{minor(DEFAULT) - 1}", DEFAULT
# The pause in which an earlier operation's pods and leader elections settle.
SETTLE_SECONDS = 5
KUBECTL_CALLS = 10
FLAG, FLAG_VALUE = "event-ttl", "2h"
_EXERCISE = """
kubectl create namespace shop
kubectl -n shop create configmap settings --from-literal=colour=green
kubectl -n shop create deployment web --image={image} --replicas=2 -- sleep 1000
kubectl -n shop expose deployment web --port=80
kubectl label node m2 disk=ssd
kubectl -n shop rollout status deployment web >/root/answer
"""

type Operation = Callable[[], Measurement]


def counted_command(*arguments: str) -> Measurement:
    """Measure a labtool command during which the API should stay available."""
    return counted(lambda: command(*arguments))


def counted_procedure(procedure: Callable[[], None]) -> Measurement:
    """Measure a baseline during which the API should stay available."""
    return counted(lambda: measure(procedure))


def kubeadm() -> Measurement:
    """Measure the baseline of `create`: blank nodes, `kubeadm init` and two joins."""

    def create() -> str:
        stderr = labtool(*CREATE, "--blank").stderr
        topology = lab.find(NAME)
        key = secrets.token_hex(32)
        run_on(
            "m1",
            f"kubeadm init --kubernetes-version {RELEASE} --pod-network-cidr {topology.pod_cidr} "
            f"--control-plane-endpoint {topology.endpoint} --upload-certs --certificate-key {key}\n"
            "kubectl apply -f /etc/kubernetes/addons/kube-flannel.yaml",
        )
        join = run_on("m1", f"kubeadm token create --print-join-command --certificate-key {key}")
        for node in topology.masters[1:]:
            run_on(node.name, join)
        run_on(
            "m1",
            "kubectl wait --for=condition=Ready nodes --all --timeout=5m\n"
            "kubectl -n kube-system rollout status deployment/coredns --timeout=5m",
        )
        return stderr

    with temporary_lab(NAME):
        return measure(create)


def first_run() -> Measurement:
    """Measure `./lab create` in a fresh clone, with cached binaries but without the node image."""
    if not engine_images.remove_image(artifacts.node_image_tag(RELEASES[RELEASE])):
        raise SystemExit("failed to remove the node image; delete the labs that use it")
    with tempfile.TemporaryDirectory() as clone, temporary_lab(NAME):
        process.run(["git", "clone", Path(__file__).resolve().parents[1], clone])
        env = process.clean_environment({"LABTOOL_VENV": "", "PIP_NO_CACHE_DIR": "1"})
        return measure(lambda: process.run([f"{clone}/lab", *CREATE], env=env, timeout=None).stderr)


def without_ansible() -> Measurement:
    """Measure the floor: the same nodes and files, until the API servers are ready."""
    with temporary_lab(NAME):
        return measure(lambda: floor.run(NAME))


def upgrade() -> Measurement:
    """Measure an upgrade from the previous minor version."""
    with temporary_lab(NAME):
        labtool(*CREATE, "--kubernetes", PREVIOUS_RELEASE)
        time.sleep(SETTLE_SECONDS)
        return counted_command("upgrade", NAME, "--to", RELEASE)


def upgrade_baseline() -> Measurement:
    """Measure the same upgrade with kubeadm."""
    with temporary_lab(NAME):
        labtool(*CREATE, "--stock", "--kubernetes", PREVIOUS_RELEASE)
        time.sleep(SETTLE_SECONDS)
        return counted_procedure(lambda: baselines.upgrade(RELEASE))


def copy() -> Measurement:
    """Measure `clone` from a saved observation, because the host need not hold both clusters."""
    with tempfile.TemporaryDirectory() as directory:
        file = f"{directory}/cluster.json"
        with temporary_lab(NAME):
            labtool(*CREATE, "--stock")
            labtool("status", NAME, "--save", file)
        with temporary_lab(NAME):
            return command("clone", "--from", file, "--name", NAME, "--yes")


def kubectl() -> Measurement:
    """Measure what `labtool kubectl` adds to one call of kubectl."""
    arguments = ("version", "--client")
    binary = artifacts.tool_path(RELEASES[RELEASE], "kubernetes", "kubectl")

    def directly() -> str:
        return subprocess.run(
            [binary, *arguments], capture_output=True, text=True, check=True
        ).stderr

    calls = [command("kubectl", NAME, "--", *arguments) for _ in range(KUBECTL_CALLS)]
    own = statistics.median(measure(directly).wall for _ in range(KUBECTL_CALLS))
    return replace(calls[-1], wall=statistics.median(call.wall for call in calls) - own)


def load() -> Measurement:
    """Measure loading a save onto the running lab."""
    labtool("save", NAME, "bench", "--replace")
    return command("load", NAME, "bench", "--yes", "--no-kubeconfig")


def reset() -> Measurement:
    """Measure a quick reset after an exercise like most of those in public courses."""
    labtool("save", NAME, "bench", "--replace")
    run_on("m1", _EXERCISE.format(image=images(RELEASES[RELEASE])["agnhost"]))
    measurement = command("load", NAME, "bench", "--quick", "--yes", "--no-kubeconfig")
    if "not possible" in measurement.stderr:
        raise SystemExit(measurement.stderr)
    return measurement


def fallback() -> Measurement:
    """Measure a quick reset that ends as a full load, because an etcd member has restarted."""
    labtool("save", NAME, "bench", "--replace")
    run_on("m2", "pkill -KILL -x etcd")
    time.sleep(SETTLE_SECONDS)
    measurement = command("load", NAME, "bench", "--quick", "--yes", "--no-kubeconfig")
    if "not possible" not in measurement.stderr:
        raise SystemExit(f"the quick reset needed no full load:\n{measurement.stderr}")
    return measurement


def add() -> Measurement:
    """Measure adding a third control-plane node."""
    labtool("node", "remove", NAME, baselines.LAST, "--yes")
    time.sleep(SETTLE_SECONDS)
    return counted_command("node", "add", NAME, "control-plane")


def add_baseline() -> Measurement:
    """Measure the same addition with kubeadm."""
    baselines.remove_node()
    time.sleep(SETTLE_SECONDS)
    return counted_procedure(baselines.add_node)


def restore() -> Measurement:
    """Measure restoring a snapshot on all members."""
    with tempfile.TemporaryDirectory() as directory:
        file = f"{directory}/snapshot.db"
        labtool("etcd", "snapshot", NAME, file)
        return command("etcd", "restore", NAME, file, "--yes")


def restore_baseline() -> Measurement:
    """Measure the same restore with etcdutl."""
    baselines.save_snapshot()
    return measure(baselines.restore)


def recover() -> Measurement:
    """Measure the recovery from two stopped nodes whose etcd data is destroyed."""
    lose_quorum()
    return command("etcd", "recover", NAME, "--yes")


def recover_baseline() -> Measurement:
    """Measure the same recovery with etcdctl and etcdutl."""
    lose_quorum()
    return measure(baselines.recover)


ON_OWN_LAB: dict[str, Operation] = {
    "kubeadm": kubeadm,
    "first": first_run,
    "floor": without_ansible,
    "upgrade": upgrade,
    "clone": copy,
}
ON_SHARED_LAB: dict[str, Operation] = {
    "kubectl": kubectl,
    "reset": reset,
    "fallback": fallback,
    "load": load,
    "verify": lambda: command("verify", NAME),
    "flag": lambda: counted_command(*CREATE, "--set", f"extra_args.apiserver.{FLAG}={FLAG_VALUE}"),
    "renew": lambda: counted_command("certs", "renew", NAME),
    "replace": lambda: counted_command("node", "replace", NAME, baselines.LAST, "--yes"),
    "add": add,
    "restore": restore,
    "recover": recover,
    "rotate": lambda: counted_command("certs", "renew", NAME, "--ca", "all"),
    "drill": lambda: command("etcd", "drill", NAME),
}
BASELINES_ON_STOCK_LAB: dict[str, Operation] = {
    "flag": lambda: counted_procedure(lambda: baselines.change_flag(FLAG, FLAG_VALUE)),
    "renew": lambda: counted_procedure(baselines.renew),
    "replace": lambda: counted_procedure(baselines.replace_node),
    "add": add_baseline,
    "restore": restore_baseline,
    "recover": recover_baseline,
    "rotate": lambda: counted_procedure(baselines.rotate),
}
ROWS = (*ON_OWN_LAB, "create", *ON_SHARED_LAB)


def measure_labtool(rows: Collection[str]) -> Iterator[tuple[str, Measurement]]:
    """Measure each row once. `create` is measured whenever a row needs its lab."""
    yield from ((row, action()) for row, action in ON_OWN_LAB.items() if row in rows)
    if set(rows) <= set(ON_OWN_LAB):
        return
    with temporary_lab(NAME):
        yield "create", command(*CREATE)
        yield from _in_order(ON_SHARED_LAB, rows)


def measure_baselines(rows: Collection[str]) -> Iterator[tuple[str, Measurement]]:
    """Measure the procedure of each row that has one."""
    if not BASELINES_ON_STOCK_LAB.keys().isdisjoint(rows):
        with temporary_lab(NAME):
            labtool(*CREATE, "--stock")
            yield from _in_order(BASELINES_ON_STOCK_LAB, rows)
    if "upgrade" in rows:
        yield "upgrade", upgrade_baseline()


def _in_order(
    operations: Mapping[str, Operation], rows: Collection[str]
) -> Iterator[tuple[str, Measurement]]:
    for row, operation in operations.items():
        if row in rows:
            time.sleep(SETTLE_SECONDS)
            yield row, operation()


SIDES = {"labtool": measure_labtool, "baselines": measure_baselines}
type Runs = Mapping[str, Sequence[Measurement]]


def table(own: Runs, procedures: Runs) -> Iterator[str]:
    """Yield a Markdown table with the medians of each row and of its baseline."""
    yield "| Operation | Seconds | Baseline | Ratio | CPU seconds | Failed requests | In baseline |"
    yield "|--|--|--|--|--|--|--|"
    for row in (row for row in ROWS if row in own or row in procedures):
        has_procedure = row == "upgrade" or row in BASELINES_ON_STOCK_LAB
        runs = own.get(row, ())
        baseline = procedures.get(row, ()) if has_procedure else own.get("kubeadm", ())
        seconds, baseline_seconds = ([run.wall for run in side] for side in (runs, baseline))
        ratio = ""
        if runs and baseline:
            ratio = f"{statistics.median(seconds) / statistics.median(baseline_seconds):.2f}"
        cells = [row, _median(seconds), _median(baseline_seconds), ratio]
        cells.append(_median([run.host_cpu for run in runs]))
        cells += map(_failed_requests, (runs, baseline))
        yield f"| {' | '.join(cells)} |"


def _median(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.2f}" if values else ""


def _failed_requests(runs: Sequence[Measurement]) -> str:
    """Describe the requests of all rounds together, because a median would hide a rare failure."""
    clients = [run.requests for run in runs if run.requests]
    failed, sent = sum(c.failed for c in clients), sum(c.requests for c in clients)
    return f"{failed} of {sent}" if clients else ""


def main() -> None:
    """Run the rounds, then print each row's medians."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS), default=ROWS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=SIDES, help="measure only one side of the comparison")
    parser.add_argument("--profile", action="store_true", help="print steps and CPU by program")
    options = parser.parse_args()
    if unknown := set(options.rows) - set(ROWS):
        parser.error(f"unknown rows: {', '.join(sorted(unknown))}")
    for release in (RELEASE, PREVIOUS_RELEASE) if "upgrade" in options.rows else (RELEASE,):
        labtool("artifacts", "build", "--kubernetes", release)
    runs: dict[str, dict[str, list[Measurement]]] = {side: defaultdict(list) for side in SIDES}
    for number in range(1, options.rounds + 1):
        for side in [options.only] if options.only else SIDES:
            for row, run in SIDES[side](options.rows):
                runs[side][row].append(run)
                cost = f"{run.wall:7.2f} s {run.host_cpu:6.1f} CPU-s"
                print(
                    f"round {number}: {side:<9} {row:<8} {cost}  {run.requests or ''}", flush=True
                )
                if options.profile:
                    print(run.profile(), flush=True)
    print(*table(runs["labtool"], runs["baselines"]), sep="\n")


if __name__ == "__main__":
    main()
