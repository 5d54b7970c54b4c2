"""Measures `labtool etcd check --drill --snapshot` against a local three-member etcd.

    python bench/etcd_validation.py [MEGABYTES ...]

For each database size, it prints the validation's time and peak memory, what changed in the
cluster, and the reported restore time beside that of a restore with etcd's own tools. It needs
about twelve times the size in TMPDIR, and removes all data afterwards.
"""

from __future__ import annotations

import argparse
import base64
import itertools
import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from labtool.clients.etcd.client import LONG_SECONDS, encode
from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.injectors.link_proxy import HOST
from labtool.etcd.drill.settings import seed
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import scratch
from labtool.wait import poll

MEMBERS, VALUE_BYTES, KEYS_PER_TRANSACTION = 3, 8000, 100
ETCD = executables.find().etcd


def write_snapshot(directory: Path, size: int) -> Path:
    """Fill a single member with random values, which is faster than filling three."""
    file = directory / "filled.db"
    with (
        local.cluster(ETCD, directory / "filler", 1, ["--unsafe-no-fsync"]) as cluster,
        cluster.target.client(cluster.members[0].client_url) as client,
    ):
        keys = (encode(f"/registry/secrets/default/{number}") for number in itertools.count())
        while int(client.call("maintenance/status", seconds=LONG_SECONDS)["dbSize"]) < size:
            value = base64.b64encode(os.urandom(VALUE_BYTES)).decode()
            batch = itertools.islice(keys, KEYS_PER_TRANSACTION)
            puts = [{"request_put": {"key": key, "value": value}} for key in batch]
            client.call("kv/txn", {"success": puts}, seconds=LONG_SECONDS)
        with file.open("wb") as stream:
            client.snapshot(stream)
    shutil.rmtree(directory / "filler")
    return file


def restore_by_hand(file: Path) -> float:
    """Time etcdutl for all members at once, and then etcd until every member is healthy."""
    urls = [f"http://{HOST}:{port}" for port in local._free_ports(2 * MEMBERS)]  # noqa: SLF001
    clients, peers = urls[:MEMBERS], urls[MEMBERS:]
    initial = "--initial-cluster=" + ",".join(f"m{i}={url}" for i, url in enumerate(peers))
    with scratch.directory() as directory, ExitStack() as stack:

        def start(tool: str, *arguments: str) -> subprocess.Popen[bytes]:
            argv, null = [str(ETCD.with_name(tool)), *arguments], subprocess.DEVNULL
            process = stack.enter_context(subprocess.Popen(argv, stdout=null, stderr=null))
            stack.callback(process.kill)
            return process

        members = [
            (f"--name=m{i}", f"--data-dir={directory}/m{i}", f"--initial-advertise-peer-urls={url}")
            for i, url in enumerate(peers)
        ]
        started = time.monotonic()
        restores = [
            start("etcdutl", "snapshot", "restore", str(file), initial, *m) for m in members
        ]
        if any(process.wait() for process in restores):
            sys.exit("etcdutl failed")
        for member, client, peer in zip(members, clients, peers, strict=True):
            listen = (f"--listen-peer-urls={peer}", f"--listen-client-urls={client}")
            start("etcd", *member, initial, *listen, f"--advertise-client-urls={client}")
        for _ in poll(LONG_SECONDS, every=0.1):
            if not start(
                "etcdctl", "endpoint", "health", f"--endpoints={','.join(clients)}"
            ).wait():
                return time.monotonic() - started
    sys.exit("the restored members did not become healthy")


def resident_megabytes(pid: int) -> list[float]:
    """Return the resident memory of a process, and then that of each descendant."""
    sizes = []
    with suppress(OSError):
        pages = int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[1])
        sizes.append(pages * os.sysconf("SC_PAGE_SIZE") / 1e6)
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text(encoding="ascii").split():
                sizes += resident_megabytes(int(child))
    return sizes


def validate(cluster: local.LocalCluster, report: Path) -> dict[str, object]:
    """Run the validation, and return its cost."""
    tls = cluster.tls
    argv = [sys.executable, "-m", "labtool", "etcd", "check", "--drill", "--snapshot"]
    argv += [f"--endpoints={cluster.members[0].client_url}", f"--report={report}"]
    argv += [f"--cacert={tls.ca}", f"--cert={tls.cert}", f"--key={tls.key}", f"--etcd={ETCD}"]
    started, own, total = time.monotonic(), 0.0, 0.0
    with subprocess.Popen(argv, stdout=sys.stderr) as process:
        while process.poll() is None:
            sizes = resident_megabytes(process.pid) or [0]
            own, total = max(own, sizes[0]), max(total, sum(sizes))
            time.sleep(0.2)
    return {
        "exit code": process.returncode,
        "seconds": round(time.monotonic() - started),
        "peak MB of labtool": round(own),
        "peak MB with its members": round(total),
    }


def positions(cluster: local.LocalCluster) -> list[tuple[int, int, int]]:
    """Return the revision, raft index and term of each member."""
    return [(s.revision, s.index, s.term) for s in inspect_cluster(cluster.target).statuses]


def measure(megabytes: int) -> dict[str, object]:
    """Validate a new cluster, with one restore by hand before that and two after it."""
    with scratch.directory() as directory:
        data = seed.examine(write_snapshot(directory, megabytes * 10**6), "the benchmark", ETCD)
        with local.cluster(ETCD, directory / "cluster", MEMBERS, seed=data) as cluster:
            by_hand = [restore_by_hand(data.file)]
            before = positions(cluster)
            cost = validate(cluster, directory / "report")
            after = positions(cluster)
            by_hand += [restore_by_hand(data.file) for _ in range(2)]
        runbook = json.loads((directory / "report/check.json").read_bytes())["drill"]["runbook"]
    return {
        "database": str(data),
        **cost,
        "revision, index and term before": before,
        "revision, index and term after": after,
        "runbook": {name: round(seconds, 1) for name, seconds in runbook.items()},
        "restores by hand": [round(seconds, 1) for seconds in by_hand],
        "reported / median by hand": round(runbook["restore"] / statistics.median(by_hand), 2),
        "load average": round(os.getloadavg()[1], 1),
    }


def main() -> None:
    """Measure each size."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("megabytes", nargs="*", type=int, default=[100, 1000])
    for megabytes in parser.parse_args().megabytes:
        for name, value in measure(megabytes).items():
            print(f"{name:32}{value}", flush=True)


if __name__ == "__main__":
    main()
