"""Times the everyday commands through the command line, the Python API and the web UI.

    python bench/commands.py [--no-challenge] [--profile] [TOPOLOGY ...]

Run it on an idle host. Each command runs once on a new lab of each topology, and the last lines are
a Markdown table of the seconds. An interface that lacks a command has no row for it.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import httpx2
from measurement import Measurement, command, labtool, measure, temporary_lab

from labtool import Lab
from labtool.model.spec.versions import DEFAULT
from labtool.model.state import lab
from labtool.wait import poll

NAME = "bench-commands"
TOPOLOGIES = ("1-node", "1-master-19-worker")
# In this challenge, CoreDNS is scaled to zero.
TASKS = {"scenario": "expose-a-node-port", "challenge": "ch1-008r-h"}
SETTLE_SECONDS = 10
UI_SECONDS = 600

type Rows = Iterator[tuple[str, Measurement]]


def reporting(*arguments: str) -> Measurement:
    """Measure a command whose exit code is 1 if it finds something, as for an unsolved task."""
    return measure(lambda: labtool(*arguments, exit_codes=(0, 1)).stderr)


def command_line(kinds: Collection[str]) -> Rows:
    """Measure the commands that leave the lab as it was."""
    yield "status", command("status", NAME)
    yield "explain etcd", command("explain", NAME, "etcd")
    yield "explain a Deployment", command("explain", NAME, "deploy/coredns", "-n", "kube-system")
    for kind in kinds:
        yield f"start a {kind}", command("scenario", "start", NAME, TASKS[kind])
        yield f"check a {kind}", reporting("scenario", "check", NAME)
        yield f"reset a {kind}", command("scenario", "reset", NAME, "--yes")
    yield "save", command("save", NAME, "bench", "--replace")
    yield "stop", command("stop", NAME)
    yield "start", command("start", NAME)


def over_ssh(directory: Path) -> Rows:
    """Measure the commands for a user's own cluster, with an inventory of the lab's nodes."""
    topology = lab.find(NAME)
    lines = ["[all:vars]", "ansible_user=root"]
    lines.append(f"ansible_ssh_private_key_file={lab.state(topology)}/pki/ssh/id_ed25519")
    for group, nodes in (("kube_control_plane", topology.masters), ("kube_node", topology.workers)):
        lines += [f"[{group}]", *(f"{node.name} ansible_host={node.address}" for node in nodes)]
    inventory = directory / "hosts.ini"
    inventory.write_text("\n".join(lines), encoding="utf-8")
    cluster = ("--inventory", str(inventory), "--accept-new")
    yield "status", reporting("status", *cluster, "--save", str(directory / "cluster.json"))
    yield "upgrade-check", reporting("upgrade-check", *cluster, "--to", DEFAULT)
    yield "etcd backup", reporting("etcd", "backup", str(directory / "backups"), *cluster)


def python_api() -> Rows:
    """Measure `labtool.Lab`, which stops nodes without a shutdown."""
    opened = Lab.open(NAME, quiet=True)

    def stop() -> None:
        opened.stop(*opened.nodes)

    yield "save", measure(partial(opened.save, "bench"))
    yield "stop", measure(stop)
    yield "start", measure(opened.restore)


def web_ui(kinds: Collection[str]) -> Rows:
    """Measure the requests of the page, until it has the result."""
    with _ui_client() as client:

        def request(method: str, path: str, **parameters: str) -> None:
            response = client.request(method, path, params=parameters).raise_for_status()
            for _ in poll(UI_SECONDS, every=0.1):
                result = response.json()
                if result.get("exit_code") not in {None, 0, 1}:
                    sys.exit("\n".join(result["log"]))
                if not result.get("running"):
                    return
                response = client.get(path).raise_for_status()
            sys.exit(f"{method} {path} did not finish within {UI_SECONDS} s")

        def timed(method: str, path: str, **parameters: str) -> Measurement:
            return measure(partial(request, method, path, **parameters))

        practice = partial(timed, "POST", "practice/job")
        yield "status", timed("POST", "cluster/diagnosis")
        yield "explain etcd", timed("GET", "cluster/explanation", component="etcd", node="m1")
        starts = {
            "scenario": partial(practice, action="start", scenario=TASKS["scenario"]),
            "challenge": partial(practice, action="challenge", code=TASKS["challenge"]),
        }
        for kind in kinds:
            yield f"start a {kind}", starts[kind]()
            yield f"check a {kind}", practice(action="check")
            yield f"reset a {kind}", practice(action="reset")


@contextmanager
def _ui_client() -> Iterator[httpx2.Client]:
    argv = [sys.executable, "-m", "labtool", "ui", NAME, "--no-browser"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
        try:
            link = server.stdout.readline().decode().strip() if server.stdout else ""
            page, _, token = link.partition("#token=")
            origin = "/".join(page.split("/")[:3])
            headers = {"Authorization": f"Bearer {token}", "Origin": origin}
            with httpx2.Client(
                base_url=f"{page}api/", headers=headers, trust_env=False, timeout=UI_SECONDS
            ) as client:
                yield client
        finally:
            server.terminate()


def measure_topology(
    topology: str, kinds: Collection[str]
) -> Iterator[tuple[str, str, Measurement]]:
    """Create a lab, and yield the interface, name and cost of each command."""
    with tempfile.TemporaryDirectory() as directory, temporary_lab(NAME):
        yield "CLI", "create", command("create", topology, "--name", NAME, "--no-kubeconfig")
        interfaces = {
            "CLI, over SSH": over_ssh(Path(directory)),
            "CLI": command_line(kinds),
            "Web UI": web_ui(kinds),
            "Python API": python_api(),
        }
        for interface, rows in interfaces.items():
            time.sleep(SETTLE_SECONDS)
            yield from ((interface, row, run) for row, run in rows)
        yield "CLI", "delete", command("delete", NAME, "--yes", "--delete-saves")
        source = ("--from", f"{directory}/cluster.json", "--yes")
        yield "CLI", "clone", command("clone", *source, "--name", NAME)


def main() -> None:
    """Measure each topology, then print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("topologies", nargs="*", metavar="TOPOLOGY", default=TOPOLOGIES)
    parser.add_argument("--profile", action="store_true", help="print steps and CPU by program")
    parser.add_argument("--no-challenge", action="store_true", help="if verify overloads the host")
    options = parser.parse_args()
    kinds = ["scenario"] if options.no_challenge else [*TASKS]
    seconds: dict[tuple[str, str], list[str]] = defaultdict(list)
    for topology in options.topologies:
        for interface, row, run in measure_topology(topology, kinds):
            seconds[row, interface].append(f"{run.wall:.1f}")
            print(f"{topology}: {interface}: {row}: {run.wall:.1f} s", flush=True)
            if options.profile:
                print(run.profile(), flush=True)
    print(f"| Command | Interface | {' | '.join(options.topologies)} |")
    print("|--" * (len(options.topologies) + 2) + "|")
    for (row, interface), cells in seconds.items():
        print(f"| {row} | {interface} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
