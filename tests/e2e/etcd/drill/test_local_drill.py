"""Runs drills on local etcd processes, including faulty setups that a drill must detect."""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Self

import pytest

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.console import Console
from labtool.etcd import known_bugs
from labtool.etcd.drill import runner
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.faults import FAULTS, Fault, vm_faults
from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.injectors.injector import wait_until_ready
from labtool.etcd.drill.injectors.local import LocalCluster
from labtool.etcd.drill.injectors.local_injector import LocalInjector
from labtool.etcd.drill.reports import report
from labtool.etcd.drill.reports.drill_result import DrillResult
from labtool.etcd.drill.settings import deployment
from labtool.etcd.drill.workloads.ledger import Ledger
from labtool.etcd.drill.workloads.registers import Connector, EtcdRegisters, ReadResult, WriteResult
from labtool.operations.etcd.backup import snapshot_check
from labtool.operations.etcd.executables import Binaries
from tests.helpers.e2e import drill_evidence, etcd_releases
from tests.helpers.e2e.harness import CommandLine, execute, until

# The clients need both cores to expose a faulty etcd. By `ha_lab`, the small labs are deleted.
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.drill,
    pytest.mark.before_lab("ha_lab"),
    pytest.mark.feature("local-drill"),
]


@pytest.mark.release("variant")
def test_drill_passes_on_a_healthy_cluster(
    cli: CommandLine, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The drill kills the leader, partitions it and defragments. Its history is then rechecked."""
    assert etcd_binaries
    history = tmp_path / "history.jsonl"
    args = ("X2", "X4", "X9", "--local", "--for", "3", "--history", str(history), "--json")
    result = cli.run("etcd", "drill", *args).data
    assert (result["verdict"], result["same_data"]) == ("linearizable", True)
    assert [window["fault"] for window in result["faults"]] == ["X2", "X4", "X9"]
    assert result["faults"][0]["seen"]["etcd"]["without_writes"] > 0
    assert cli.run("etcd", "judge", str(history), "--json").data["operations"] > 100
    assert "unknown fault X99" in cli.run("etcd", "drill", "X99", "--local", code=2).err
    assert "throttle-disks requires a lab" in cli.run("etcd", "drill", "X14", "--local", code=2).err


def test_drill_that_kills_all_members_warns_about_disabled_fsync(
    cli: CommandLine, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    (tmp_path / "etcd.yaml").write_text("unsafe-no-fsync: true")
    args = ("kill-all", "--local", "--settings=etcd.yaml", "--baseline=1", "--for=1")
    output = " ".join(cli.run("etcd", "drill", *args, cwd=tmp_path).out.split())
    assert "Passes kill-all Durability was not tested" in output
    assert "etcd ran with --unsafe-no-fsync" in output


# -- the default drill ---------------------------------------------------------------------------


def sample_local_member(directory: Path, name: str) -> drill_evidence.Sample:
    """Query a member of the drill that has this TMPDIR. A hard link preserves its log."""
    log = directory / f"{name}.log"
    for original in directory.glob(f"labtool-scratch-*/{name}/log"):
        if not log.exists():
            log.hardlink_to(original)
        files = (original.parents[1] / file for file in ("ca.crt", "client.crt", "client.key"))
        with log.open() as lines:
            for line in lines:
                if '"msg":"starting an etcd server"' in line and line.endswith("\n"):
                    settings = json.loads(line)
                    urls = (settings[f"listen-{port}-urls"][0] for port in ("client", "peer"))
                    return drill_evidence.sample(*urls, drill_evidence.tls_context(*files))
    raise ConnectionError(f"{name} is not running")


@pytest.fixture(scope="module")
def evidence(cli, etcd_binaries, tmp_path_factory) -> drill_evidence.Evidence:
    """The evidence of one default drill."""
    directory, names = tmp_path_factory.mktemp("drill"), ("n1", "n2", "n3")
    args = ("etcd", "drill", "--local", f"--etcd={etcd_binaries.etcd}", "--json")
    queries = {name: partial(sample_local_member, directory, name) for name in names}
    with drill_evidence.sampling(queries) as collected:
        result = cli.run(*args, env={"TMPDIR": str(directory)}, code=None, timeout=900)
    assert result.out, result
    collected.report = result.data
    collected.logs = {name: (directory / f"{name}.log").read_text().splitlines() for name in names}
    return collected


def test_default_drill_passes_locally(evidence):
    expected = [f"X{number}" for number in (*range(1, 12), 13, 18, 19, 20, 12, 22)]
    drill_evidence.assert_passed(evidence, *expected)
    report = evidence.report
    assert [fault["fault"] for fault in report["faults"]] == expected
    assert (report["verdict"], report["same_data"]) == ("linearizable", True), report


@pytest.mark.parametrize("fault", drill_evidence.CHECKS)
def test_fault_of_the_default_drill_happens_locally(evidence, fault):
    drill_evidence.assert_passed(evidence, fault)
    drill_evidence.CHECKS[fault](evidence)


# -- published bugs ------------------------------------------------------------------------------

FINDABLE = (15220, 15247, 15271, 18089, 18667, 20221)


@pytest.mark.parametrize("version", etcd_releases.NEWEST_IS_ROUTINE)
def test_drill_finds_exactly_the_published_bugs_of_each_version(
    cli: CommandLine, version: str
) -> None:
    etcd = etcd_releases.binary(version)
    expected = {n for n in FINDABLE if known_bugs.by_number(n).affects(deployment.version(etcd))}
    args = ("X18", "X19", "X20", "X22", "--local", f"--etcd={etcd}", "--json")
    result = cli.run("etcd", "drill", *args, code=5 if expected else 0, timeout=900).data
    assert set(result["known_bugs"]) == expected
    assert all(0 < len(violation["evidence"]) <= 4 for violation in result["violations"])
    assert all(result["extended_load"].values()), result["extended_load"]


@pytest.mark.release("variant")
def test_drill_upgrades_the_members_under_load(cli: CommandLine) -> None:
    old, new = map(etcd_releases.binary, ("3.6", "3.7"))
    args = ("etcd", "drill", "--local", "--for=1", "--json")
    result = cli.run(*args, "X21", "X22", f"--etcd={old}", f"--upgrade-to={new}", timeout=900).data
    assert result["versions"] == [deployment.version(old), deployment.version(new)]
    assert (
        "cannot be upgraded" in cli.run(*args, f"--etcd={new}", f"--upgrade-to={old}", code=2).err
    )
    assert "upgrade-members requires --upgrade-to" in cli.run(*args, "X21", code=2).err


# -- faulty setups -------------------------------------------------------------------------------


class StaleReadClient(EtcdRegisters):
    """A client that uses serializable reads where linearizable reads are required."""

    def read(self, key: str) -> ReadResult:
        """Read from the member's local state, which may be stale."""
        return self.parse_range(self._client.range(key, serializable=True))


class DuplicateWriteClient(EtcdRegisters):
    """A client that sends each write twice, like a library that retries completed requests."""

    def write(self, key: str, value: int) -> WriteResult:
        """Write twice, and return the first response."""
        response = super().write(key, value)
        time.sleep(0.05)
        super().write(key, value)
        return response


class FaultyClientInjector(LocalInjector):
    """An injector that connects faulty clients to a healthy cluster."""

    def __init__(self, cluster: LocalCluster, kind: type[EtcdRegisters]) -> None:
        super().__init__(cluster)
        self.kind = kind

    @property
    def connectors(self) -> dict[str, list[Connector]]:
        """One faulty client factory for each member."""

        def way(url: str) -> Connector:
            @contextmanager
            def opened() -> Iterator[EtcdRegisters]:
                with self.target.client(url) as client:
                    yield self.kind(client)

            return opened

        return {"etcd": [way(url) for url in self.target.urls]}


def run_drill(
    kind: type[EtcdRegisters],
    etcd_binaries: Binaries,
    directory: Path,
    names: Sequence[str],
    seconds: float,
) -> DrillResult:
    """Run a drill of the named faults with clients of the given class."""
    faults = [f for f in FAULTS if f.id in names]
    with local.cluster(etcd_binaries.etcd, directory) as cluster:
        return runner.run(
            FaultyClientInjector(cluster, kind),
            faults,
            Console(quiet=True),
            runner.Options(seconds=seconds),
        )


def test_drill_detects_stale_reads(etcd_binaries: Binaries, tmp_path: Path) -> None:
    """A partitioned leader keeps serving reads from its stale data."""
    result = run_drill(StaleReadClient, etcd_binaries, tmp_path / "c", ["X4"], 8)
    assert result.verdict is Verdict.NO
    assert result.same_data
    messages = [c.what for c in result.consistency.contradictions]
    assert any("older than an acknowledged write" in message for message in messages), messages


def test_drill_detects_duplicated_writes(etcd_binaries: Binaries, tmp_path: Path) -> None:
    """The second copy overwrites whatever another client wrote in between."""
    result = run_drill(DuplicateWriteClient, etcd_binaries, tmp_path / "c", [], 0)
    assert result.verdict is Verdict.NO
    assert any("no client wrote" in c.what for c in result.consistency.contradictions)


def single_member_restore(etcd_binaries: Binaries, directory: Path) -> Fault:
    """Return a fault that restores only one member from a snapshot, causing a split brain."""

    @contextmanager
    def block(injector: LocalInjector, seconds: float) -> Iterator[None]:
        member = injector.cluster.members[0]
        source = snapshot_check.choose_source(inspect_cluster(injector.target))
        assert source
        snapshot_check.save(injector.target, source, directory / "s.db")
        member.kill()
        shutil.rmtree(member.data)
        restore_flags = [f"--name={member.name}", f"--data-dir={member.data}",
                 f"--initial-cluster={member.name}={member.peer_url}",
                 f"--initial-advertise-peer-urls={member.peer_url}"]  # fmt: skip
        execute(
            str(etcd_binaries.etcdutl),
            "snapshot",
            "restore",
            str(directory / "s.db"),
            *restore_flags,
        )
        member.start()
        time.sleep(seconds)
        yield

    return Fault("S", "restore-one", "only one member is restored", block)  # type: ignore[arg-type]


def test_drill_detects_split_brain_after_restoring_one_member(
    etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """Each of the two resulting clusters acknowledges writes that the other never sees."""
    with local.cluster(etcd_binaries.etcd, tmp_path / "c") as cluster:
        faults = [single_member_restore(etcd_binaries, tmp_path)]
        result = runner.run(
            LocalInjector(cluster), faults, Console(quiet=True), runner.Options(seconds=3)
        )
    assert result.verdict is Verdict.NO
    assert not result.same_data
    problems = [what for what, _ in report.list_problems(result)]
    assert "the members have different data" in problems
    assert result.consistency.verdict is Verdict.NO, problems


# -- power failure -------------------------------------------------------------------------------


class Disks:
    """A small file system for each member, on which only synced data survives a power failure."""

    def __init__(self, directory: Path, names: Sequence[str]) -> None:
        self._directory = directory
        self._names = names

    def __enter__(self) -> Self:
        for name in self._names:
            (self._directory / name / "data").mkdir(parents=True, mode=0o700)
            image = self._image(name)
            with image.open("wb") as file:
                file.truncate(256 * 1024**2)
            execute("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,root_owner=0:0", str(image))
            self._mount(name)
        return self

    def __exit__(self, *_: object) -> None:
        for name in self._names:
            execute("umount", str(self._directory / name / "data"), code=None)

    def _image(self, name: str) -> Path:
        return self._directory / f"{name}.img"

    def _mount(self, name: str) -> None:
        mount_point = self._directory / name / "data"
        execute("mount", "-o", "loop", str(self._image(name)), str(mount_point))
        mount_point.chmod(0o700)
        shutil.rmtree(mount_point / "lost+found", ignore_errors=True)

    def sync(self, name: str) -> None:
        """Flush the file system, as the kernel does a few seconds after a write."""
        execute("sync", "--file-system", str(self._directory / name / "data"))

    def fail(self, name: str) -> None:
        """Simulate a power failure by discarding everything not yet written to the disk image."""
        image, kept = self._image(name), self._directory / "kept.img"
        execute("cp", "--sparse=always", str(image), str(kept))
        execute("umount", str(self._directory / name / "data"))
        kept.replace(image)
        self._mount(name)


class PowerFailureInjector(LocalInjector):
    """An injector that simulates a power failure without virtual machines."""

    def __init__(self, cluster: LocalCluster, disks: Disks) -> None:
        super().__init__(cluster)
        self._disks = disks

    def log(self, name: str) -> str:
        return self.member(name).log.read_text()

    @contextmanager
    def cut_power(self, names: Sequence[str]) -> Iterator[None]:
        """Kill the members, and discard the data that they wrote last without syncing.

        All disks are synced at the same moment. A member that kept entries that the others lost
        would hang until the new leader sent it a snapshot, 5,000 writes later.
        """
        with self.pause(names):
            for name in names:
                self._disks.sync(name)
        time.sleep(1)
        with self.kill(names):
            for name in names:
                self._disks.fail(name)
            yield


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount")
@pytest.mark.parametrize(
    ("flags", "verdict"), [((), Verdict.YES), (("--unsafe-no-fsync",), Verdict.NO)]
)
def test_power_failure_fails_the_drill_only_without_fsync(
    etcd_binaries: Binaries, tmp_path: Path, flags: tuple[str, ...], verdict: Verdict, monkeypatch
) -> None:
    """All members lose power at once. With fsync, etcd keeps every acknowledged write."""
    if execute("losetup", "--find", code=None).code:
        pytest.skip("no loop device")
    monkeypatch.setattr(vm_faults, "_machines", lambda injector: injector)
    directory = tmp_path / "c"
    with ExitStack() as stack:
        disks = stack.enter_context(Disks(directory, ("n1", "n2", "n3")))
        cluster = stack.enter_context(local.cluster(etcd_binaries.etcd, directory, flags=flags))
        faults = [f for f in FAULTS if f.id == "X23"]
        result = runner.run(
            PowerFailureInjector(cluster, disks),
            faults,
            Console(quiet=True),
            runner.Options(seconds=1),
        )
        problems = report.list_problems(result)
    assert result.verdict is verdict, problems
    assert result.durability_tested
    if verdict is Verdict.NO:
        assert result.data_loss, problems
        assert result.data_loss.lost[0].key in problems[0][1][0]


def test_keys_of_an_earlier_ledger_do_not_hide_lost_writes(etcd_binaries, tmp_path):
    """A power loss can also undo the deletion of those keys."""

    def write(count):
        with Ledger(injector.target) as ledger:
            until(lambda: len(ledger.acknowledged) >= count, 30, "the ledger's writes")
        return ledger

    with local.cluster(etcd_binaries.etcd, tmp_path / "c") as cluster:
        injector = LocalInjector(cluster)
        url, earlier = injector.target.urls[0], write(20)
        with injector.kill(injector.names):
            for member in cluster.members:
                shutil.copytree(member.data, tmp_path / member.name)
        wait_until_ready(injector.target, 60)
        earlier.clear(url)
        later = write(3)
        assert later.missing(url) == []
        with injector.kill(injector.names):
            for member in cluster.members:
                shutil.rmtree(member.data)
                (tmp_path / member.name).rename(member.data)
        wait_until_ready(injector.target, 60)
        assert earlier.missing(url) == []
        assert later.missing(url) == later.acknowledged
