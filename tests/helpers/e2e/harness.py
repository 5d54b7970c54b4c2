"""Helpers that drive real labs through the labtool CLI and the Docker CLI.

labtool runs as a child process, so a test sees what a user sees. Every lab name starts with the
session's prefix, and nothing without that prefix is ever modified.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

import httpx2
from lightkube import Client, KubeConfig

from labtool.model.plan.topology import Topology
from labtool.model.spec import versions
from labtool.model.spec.settings import CHANGEABLE
from tests.helpers import pace
from tests.helpers.checkout import ROOT

RELEASE = versions.RELEASES[versions.DEFAULT]
AGNHOST = versions.images(RELEASE)["agnhost"]
ETCD_PKI = "/etc/kubernetes/pki/etcd"
# A shell's background jobs ignore SIGINT, and nohup ignores SIGHUP. Children would inherit that.
_RESET_SIGNALS = ("env", "--default-signal=INT,HUP")
# The typical duration of `create` on a fast host.
USUAL_SECONDS = 6
USUAL_SECONDS_PER_NODE = 3
# The checks that passed only on retry during the current test, with their first errors.
RETRIED_CHECKS: list[str] = []
# The labs that the current test's body created, each with its CLI.
CREATED_LABS: list[tuple[CommandLine, str]] = []
# The background commands that the current test's body started.
STARTED_JOBS: list[subprocess.Popen[bytes]] = []
ETCDCTL = (
    "etcdctl",
    f"--cacert={ETCD_PKI}/ca.crt",
    f"--cert={ETCD_PKI}/healthcheck-client.crt",
    f"--key={ETCD_PKI}/healthcheck-client.key",
)


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a finished command."""

    argv: tuple[str, ...]
    code: int
    out: str
    err: str
    seconds: float

    @property
    def data(self) -> Any:
        """The standard output, parsed as JSON."""
        return json.loads(self.out)

    @property
    def retried_checks(self) -> list[str]:
        """The checks of `verify` that passed on retry. With --json, they include the error."""
        if "--json" in self.argv:
            return [f"{check}: {error}" for check, error in self.data["passed_on_retry"].items()]
        return re.findall(r"passed on retry: (.*)", self.err)

    def __str__(self) -> str:
        """Return the command and its full output, for assertion messages."""
        return f"$ {' '.join(self.argv)}\n{self.out}{self.err}[{self.code}, {self.seconds:.1f} s]"


def execute(
    *argv: str,
    code: int | None = 0,
    env: Mapping[str, str] | None = None,
    stdin: str | None = None,
    cwd: Path | None = None,
    timeout: float = 300,
) -> CommandResult:
    """Run a command to completion.

    Args:
        argv: The command and its arguments.
        code: The expected exit code, or None to accept any.
        env: The complete environment, or None to inherit this process's.
        stdin: The standard input. Empty by default.
        cwd: The working directory.
        timeout: The time limit in seconds on a fast host.
    """
    limit = pace.scaled(timeout)
    started = time.monotonic()
    process = subprocess.run(
        argv,
        input=stdin,
        stdin=subprocess.DEVNULL if stdin is None else None,
        capture_output=True,
        text=True,
        errors="replace",
        env=env,
        cwd=cwd,
        timeout=limit,
        check=False,
    )
    seconds = time.monotonic() - started
    result = CommandResult(argv, process.returncode, process.stdout, process.stderr, seconds)
    assert code is None or result.code == code, str(result)
    if code == 0 and "verify" in argv:
        RETRIED_CHECKS.extend(result.retried_checks)
    return result


def until(condition: Callable[[], Any], seconds: float, what: str) -> Any:
    """Poll until `condition` returns a true value, and return that value.

    Args:
        condition: Checks for the awaited state.
        seconds: The time limit on a fast host. `pace` extends it on a slow one.
        what: A short description of the awaited state, for the failure message.
    """
    started = time.monotonic()
    while not (value := condition()):
        limit = pace.scaled(seconds)
        assert time.monotonic() - started < limit, f"{what}: not within {limit:.0f} s"
        time.sleep(0.2)
    return value


class CommandLine:
    """Runs labtool as a user would, with a private state directory and kubeconfig.

    Args:
        home: The value of LABTOOL_HOME.
        cache: The artifact cache. It is shared with the user, because builds take many minutes.
        command: The command that starts labtool. Defaults to the package under test.
    """

    def __init__(
        self, home: Path, cache: Path, command: tuple[str, ...] = (sys.executable, "-m", "labtool")
    ) -> None:
        self.home = home
        self.cache = cache
        self.command = command
        self.kubeconfig = home / "user-kubeconfig"
        overrides = {"LABTOOL_HOME": home, "LABTOOL_CACHE": cache, "KUBECONFIG": self.kubeconfig}
        inherited = {
            k: v for k, v in os.environ.items() if not k.startswith(("PYTEST_", "ANSIBLE_"))
        }
        self.env = {**inherited, "NO_COLOR": "1", **{k: str(v) for k, v in overrides.items()}}

    def run(
        self,
        *args: str,
        code: int | None = 0,
        env: Mapping[str, str] | None = None,
        stdin: str | None = None,
        cwd: Path = ROOT,
        timeout: float = 300,
    ) -> CommandResult:
        """Run a labtool command to completion. `env` extends the session's environment."""
        full_env = {**self.env, **(env or {})}
        argv = (*self.command, *args)
        return execute(*argv, code=code, env=full_env, stdin=stdin, cwd=cwd, timeout=timeout)

    def start(self, *args: str, log: Path, out: IO[bytes] | None = None) -> subprocess.Popen[bytes]:
        """Start a labtool command in its own process group, and write its stderr to `log`."""
        with log.open("wb") as sink:
            job = subprocess.Popen(
                [*_RESET_SIGNALS, *self.command, *args],
                stdin=subprocess.DEVNULL,
                stdout=out or subprocess.DEVNULL,
                stderr=sink,
                env=self.env,
                cwd=ROOT,
                start_new_session=True,
            )
        STARTED_JOBS.append(job)
        return job

    def state(self, lab: str) -> Path:
        """Return a lab's state directory."""
        return self.home / "state" / "labs" / lab


def press_ctrl_c(job: subprocess.Popen[bytes]) -> int:
    """Send SIGINT to the job's process group, as a terminal does, and return the exit code."""
    with suppress(ProcessLookupError):
        os.killpg(job.pid, signal.SIGINT)
    return job.wait(timeout=pace.scaled(60))


def docker_cli(*args: str, code: int | None = 0) -> CommandResult:
    """Run a `docker` command."""
    return execute("docker", *args, code=code, timeout=120)


def docker_resources(lab: str) -> dict[str, list[str]]:
    """Return a lab's containers, volumes and networks by kind, omitting empty kinds."""
    by_label = ("--filter", f"label=labtool.lab={lab}")
    commands = {
        "containers": ("ps", "-aq", *by_label),
        "volumes": ("volume", "ls", "-q", *by_label),
        "networks": ("network", "ls", "-q", *by_label),
    }
    resources = {kind: docker_cli(*args).out.split() for kind, args in commands.items()}
    return {kind: names for kind, names in resources.items() if names}


def assert_no_trace(cli: CommandLine, name: str) -> None:
    """Assert that a lab left no container, network, volume, state, lock or kubeconfig entry."""
    assert not docker_resources(name)
    assert not [p for p in cli.state(name).parent.glob("*") if name in p.name]
    assert name not in {row["name"] for row in cli.run("list", "--json").data}
    if cli.kubeconfig.exists():
        assert name not in cli.kubeconfig.read_text(encoding="utf-8")
    assert not list(cli.kubeconfig.parent.glob("*.lock"))


# Name prefixes used by tests that run in parallel.
_TEST_PREFIXES = ("e2e-", "molecule-", "t-")


def non_test_resources() -> set[str]:
    """Return every Docker container and network, except those that belong to tests."""
    commands = {
        "container": ("ps", "-a", "--format", "{{.Names}}"),
        "network": ("network", "ls", "--format", "{{.Name}}"),
    }
    return {
        f"{kind} {name}"
        for kind, args in commands.items()
        for name in docker_cli(*args).out.split()
        if not name.startswith(_TEST_PREFIXES)
    }


def processes_of(state: Path) -> list[int]:
    """Return the IDs of the Ansible processes that use a lab's state directory."""
    pids = []
    for process_dir in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if str(state).encode() in (process_dir / "environ").read_bytes():
                pids.append(int(process_dir.name))
    return pids


@dataclass(slots=True)
class Lab:
    """A lab that this test session created.

    Attributes:
        create_args: The arguments of `labtool create`, except the name.
        created: The result of `labtool create`.
        needs_repair: Whether a test broke the lab or failed on it.
    """

    cli: CommandLine
    name: str
    create_args: tuple[str, ...]
    created: CommandResult
    needs_repair: bool = field(default=False)

    @property
    def state(self) -> Path:
        """The lab's state directory."""
        return self.cli.state(self.name)

    @property
    def topology(self) -> dict[str, Any]:
        """The contents of the lab's topology.json."""
        topology: dict[str, Any] = json.loads((self.state / "topology.json").read_text())
        return topology

    @property
    def addresses(self) -> dict[str, str]:
        """The IP address of each node, by node name."""
        return {n["name"]: n["address"] for n in self.topology["nodes"]}

    @property
    def cluster_nodes(self) -> tuple[str, ...]:
        """The names of the Kubernetes nodes."""
        return tuple(n for n in self.addresses if n[0] in "mw")

    def api(self, seconds: float) -> Client:
        """Return an API client that uses the port on 127.0.0.1. The caller must close it.

        The client uses HTTP/2, as kubectl and client-go do. An API server that shuts down can then
        announce which requests it will still serve, and the others go to the next server.
        """
        config = KubeConfig.from_file(str(self.state / "pki" / "admin.conf"))
        return Client(config=config, trust_env=False, timeout=httpx2.Timeout(seconds), http2=True)

    def run(self, verb: str, *args: str, **options: Any) -> CommandResult:
        """Run `labtool VERB LAB ARGS`."""
        return self.cli.run(verb, self.name, *args, **options)

    def create(self, **options: Any) -> CommandResult:
        """Repeat the `labtool create` command that created the lab."""
        return self.cli.run("create", *self.create_args, "--name", self.name, **options)

    def verified(self, *areas: str, **options: Any) -> list[dict[str, Any]]:
        """Verify the given areas or all of them, assert success, and return the rows."""
        result = self.run("verify", *areas, "--json", code=None, **options)
        rows: list[dict[str, Any]] = result.data["results"]
        RETRIED_CHECKS.extend(result.retried_checks)
        failures = {r["id"]: r["failure"] for r in rows if r["failure"]}
        assert not failures, {row: (f["what"], f["got"]) for row, f in failures.items()}
        assert result.code == 0, result.data["causes"] or str(result)
        return rows

    def kubectl(self, *args: str, **options: Any) -> CommandResult:
        """Run `labtool kubectl LAB -- ARGS`."""
        return self.cli.run("kubectl", self.name, "--", *args, **options)

    def machine(self, node: str) -> str:
        """Return the name of a node's container."""
        return f"{self.name}-{node}"

    def on(self, node: str, *argv: str, code: int | None = 0) -> CommandResult:
        """Run a command on a node, without a shell."""
        topology = self.topology if (self.state / "topology.json").exists() else {"spec": {}}
        vms = Topology.from_dict(topology).vm_nodes if "vm" in topology["spec"] else ()
        prefix = ["guest"] if node in {vm.name for vm in vms} else []
        return docker_cli("exec", self.machine(node), *prefix, *argv, code=code)

    def script(self, node: str, text: str, code: int | None = 0) -> str:
        """Run a shell script on a node, and return its standard output."""
        return self.on(node, "sh", "-euc", text, code=code).out

    def etcdctl(self, node: str, *args: str, code: int | None = 0) -> CommandResult:
        """Run etcdctl on a node against its local etcd member."""
        # Use the name, because the loopback address depends on the lab's primary IP family.
        argv = (*ETCDCTL, "--endpoints=https://localhost:2379", *args)
        deadline = time.monotonic() + pace.scaled(15)
        while True:
            result = self.on(node, *argv, code=None)
            # etcd rejects membership changes until its members have been connected for 5 s.
            is_early = code == 0 and result.code and "unhealthy cluster" in result.err
            if not is_early or time.monotonic() > deadline:
                break
            time.sleep(0.5)
        assert code is None or result.code == code, str(result)
        return result

    def is_etcd_leader(self, node: str) -> bool:
        """Return whether the node's etcd member reports itself as the leader."""
        status = self.etcdctl(node, "endpoint", "status", "-w", "json").data[0]["Status"]
        return bool(status["header"]["member_id"] == status.get("leader"))

    def voters(self, node: str) -> set[str]:
        """Return the names of the voting etcd members, as listed by `node`."""
        members = self.etcdctl(node, "member", "list", "-w", "json").data["members"]
        return {m["name"] for m in members if not m.get("isLearner")}

    def healthy_members(self, node: str) -> set[str]:
        """Return the addresses of the etcd members that pass a health check from `node`."""
        result = self.etcdctl(node, "endpoint", "health", "--cluster", "-w", "json", code=None)
        rows = json.loads(result.out or result.err.splitlines()[0])
        return {r["endpoint"].split("//")[1].split(":")[0] for r in rows if r["health"]}

    def ready_nodes(self) -> set[str]:
        """Return the names of the Ready nodes."""
        items = self.kubectl("get", "nodes", "-o", "json").data["items"]
        return {
            n["metadata"]["name"]
            for n in items
            for c in n["status"]["conditions"]
            if c["type"] == "Ready" and c["status"] == "True"
        }

    def machines(self) -> dict[str, str]:
        """Return the container ID of each node."""
        names = [self.machine(n) for n in self.addresses]
        ids = docker_cli("inspect", "--format", "{{.Id}}", *names).out.split()
        return dict(zip(self.addresses, ids, strict=True))

    def states(self) -> dict[str, str]:
        """Return the Docker status of each node's container, such as `running`."""
        names = [self.machine(n) for n in self.addresses]
        statuses = docker_cli("inspect", "--format", "{{.State.Status}}", *names).out.split()
        return dict(zip(self.addresses, statuses, strict=True))

    def fingerprint(self) -> dict[str, str]:
        """Return the digest of every file that labtool installed on the nodes, including keys."""
        directories = (
            "/etc/kubernetes /etc/haproxy /etc/containerd /etc/systemd/system /var/lib/kubelet"
        )
        text = f"""
        find {directories} -path '*/kubelet/pods' -prune -o -type f -print 2>/dev/null |
            grep -v -e /device-plugins -e _state$ -e /image_manager -e /checkpoints |
            xargs sha256sum"""
        digests = {}
        for node in self.addresses:
            for line in self.script(node, text).splitlines():
                digest, path = line.split(maxsplit=1)
                digests[f"{node}:{path}"] = digest
        return digests

    def await_condition(self, condition: str, what: str, seconds: int = 60) -> None:
        """Wait until an object has a condition such as `Ready` or `Available`."""
        timeout_flag = f"--timeout={pace.scaled(seconds):.0f}s"
        self.kubectl(
            "wait", f"--for=condition={condition}", what, timeout_flag, timeout=seconds + 30
        )

    def run_pod(self, name: str, *options: str, seconds: int = 90) -> None:
        """Create a pod and wait until it is Ready."""
        image = f"--image={AGNHOST}"
        self.kubectl("run", name, image, "--restart=Never", *options, "--", "pause")
        self.await_condition("Ready", f"pod/{name}", seconds)

    def remove_pod(self, name: str) -> None:
        """Delete a pod without waiting for it to terminate."""
        self.kubectl("delete", "pod", name, "--ignore-not-found", "--grace-period=0", "--force")

    @contextmanager
    def broken(self) -> Iterator[None]:
        """Let the block break the lab. Repair it afterwards, or after the test on failure."""
        self.needs_repair = True
        yield
        self.heal()

    @contextmanager
    def at_risk(self) -> Iterator[None]:
        """Let the block break and restore the lab. Repair it only if the block fails."""
        self.needs_repair = True
        yield
        self.needs_repair = False

    def heal(self) -> None:
        """Repair the lab with `create`. If that fails, recreate it for later tests, and fail."""
        scenario = self.state / "scenario.json"  # it would block later scenarios
        if scenario.exists():
            self.cli.run("scenario", "reset", self.name, "--yes", code=None)
        # `create` would keep the settings that the test has changed.
        unset = (f"--unset={name}" for name in CHANGEABLE if name not in {"addons", "patience"})
        repair = self.cli.run("create", *self.create_args, "--name", self.name, *unset, code=None)
        if repair.code != 0 or scenario.exists():
            self.run("delete", "--yes")
            self.create()
        self.needs_repair = False
        assert repair.code == 0, f"create did not repair the lab, so it was recreated:\n{repair}"

    def delete(self) -> CommandResult:
        """Delete the lab and its saves. Earlier releases lack --delete-saves."""
        result = self.run("delete", "--yes")
        shutil.rmtree(self.cli.home / "state" / "saves" / self.name, ignore_errors=True)
        return result


@contextmanager
def one_creation_at_a_time() -> Iterator[None]:
    """Wait until no other pytest worker creates a lab.

    Creating a lab keeps two cores busy, so a second one saves no time and makes both time out.
    """
    with Path(__file__).open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


class Labs:
    """Creates the labs of a test session, and ensures that none outlives it.

    Args:
        cli: The CLI that creates the labs.
        prefix: The prefix of every lab name.
    """

    def __init__(self, cli: CommandLine, prefix: str) -> None:
        self.cli = cli
        self._prefix = prefix
        self._names: list[str] = []

    def name(self, suffix: str) -> str:
        """Return a lab name with the session's prefix, and register it for deletion."""
        name = f"{self._prefix}-{suffix}"
        if name not in self._names:
            self._names.append(name)
        return name

    def create(
        self,
        topology: str,
        suffix: str,
        *options: str,
        cli: CommandLine | None = None,
        **run_options: Any,
    ) -> Lab:
        """Create a lab, and use its creation time to calibrate `pace`."""
        name, creator = self.name(suffix), cli or self.cli
        args = (topology, *options)
        CREATED_LABS.append((creator, name))
        with one_creation_at_a_time():
            result = creator.run("create", *args, "--name", name, **run_options)
        lab = Lab(creator, name, args, result)
        pace.scaled.record(
            result.seconds, USUAL_SECONDS + USUAL_SECONDS_PER_NODE * len(lab.addresses)
        )
        return lab

    def delete_all(self) -> None:
        """Delete every lab of the session. If labtool leaves anything, remove it and fail."""
        leaked = []
        for name in self._names:
            if docker_resources(name):
                self.cli.run("delete", name, "--yes", code=None)
            if docker_resources(name):
                leaked.append(name)
                force_remove(name)
        assert not leaked, f"labtool delete left resources of {', '.join(leaked)}"


def remove_leftovers() -> None:
    """Stop the commands and delete the labs of a failed test, which would slow down later tests."""
    for job in STARTED_JOBS:
        if job.poll() is None:
            try:
                press_ctrl_c(job)
            except subprocess.TimeoutExpired:
                os.killpg(job.pid, signal.SIGKILL)
                job.wait()
    for cli, name in CREATED_LABS:
        if docker_resources(name):
            cli.run("delete", name, "--yes", code=None)


def force_remove(lab: str) -> None:
    """Remove every container, volume and network that has the lab's label."""
    resources = docker_resources(lab)
    for kind, args in (
        ("containers", ("rm", "--force", "--volumes")),
        ("volumes", ("volume", "rm", "--force")),
        ("networks", ("network", "rm")),
    ):
        if kind in resources:
            docker_cli(*args, *resources[kind], code=None)
