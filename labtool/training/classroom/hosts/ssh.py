"""Runs labtool on the hosts of a class. Their output is untrusted, and limited in size and time."""

from __future__ import annotations

import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from labtool import paths, process
from labtool.console import Console
from labtool.errors import ProviderError
from labtool.provision.providers.remote import ansible_inventory, ssh_config
from labtool.provision.providers.remote.connection import START_MARKER, ssh_command
from labtool.training.classroom import record
from labtool.training.classroom.record import Classroom
from labtool.training.courses.files import printable

# roles/class_host installs this, relative to the login user's home directory.
LABTOOL = ".local/share/labtool/labtool"
MAX_OUTPUT_BYTES = 32 << 20
_MAX_LOG = 50_000
_SSH_FAILED = 255
# These precede the user's own settings, which could give a host access to this computer.
_RESTRICTIONS = """\
ForwardAgent no
ForwardX11 no
GSSAPIDelegateCredentials no
ClearAllForwardings yes
RequestTTY no
ConnectTimeout {seconds}
ServerAliveInterval {seconds}
ServerAliveCountMax 2
"""


def config(name: str, host: str) -> Path:
    """Return a host's ssh_config, which is stored so that later commands need no inventory."""
    return record.host_directory(name, host) / "ssh_config"


def candidate_config(name: str, host: str) -> Path:
    """Return a host's ssh_config from the latest inventory, which may be wrong."""
    return record.host_directory(name, host) / "ssh_config.new"


def configure(
    classroom: Classroom, path: Path, console: Console, *, accept_new: bool, yes: bool
) -> list[str]:
    """Confirm the hosts of an inventory, write their candidate settings, and return their names."""
    texts = _render_configs(classroom.name, path, console, accept_new=accept_new)
    console.confirm(f"Install Docker and labtool on {', '.join(texts)}?", yes=yes)
    paths.private_dir(record.directory(classroom.name))
    restrictions = _RESTRICTIONS.format(seconds=10 * classroom.patience)
    for host, text in texts.items():
        paths.private_dir(record.host_directory(classroom.name, host))
        paths.write_private(candidate_config(classroom.name, host), (restrictions + text).encode())
    return list(texts)


def _render_configs(name: str, path: Path, console: Console, *, accept_new: bool) -> dict[str, str]:
    inventory = ansible_inventory.read(path, {"all": "worker"}, ())
    for warning in inventory.warnings:
        console.warn(warning)
    groups = inventory.groups.hosts
    host_names = groups.get("class_hosts", groups["all"])
    if not host_names:
        raise ansible_inventory.inventory_error(path, ["the group class_hosts is empty"])
    known_hosts = record.directory(name) / "known_hosts"
    texts = {}
    for host in inventory.select(host_names):
        if not re.fullmatch(record.HOST_NAME, host.name):
            raise ansible_inventory.inventory_error(path, [f"invalid host name {host.name!r}"])
        try:
            options = [(host.name, ssh_config.host_options(host, path))]
        except ValueError as error:
            raise ansible_inventory.inventory_error(path, [f"{host.name}: {error}"]) from error
        included = ssh_config.user_config_files(host)
        texts[host.name] = ssh_config.render(options, known_hosts, included, accept_new=accept_new)
    return texts


def adopt_candidate(name: str, host: str) -> None:
    """Make all commands, and a running server, use a host's candidate settings."""
    paths.write_private(config(name, host), candidate_config(name, host).read_bytes())


@contextmanager
def restored_on_failure(classroom: Classroom) -> Iterator[None]:
    """Restore the settings of a class's hosts if the block fails or is interrupted."""
    files = [config(classroom.name, host.name) for host in classroom.hosts]
    stored = {file: file.read_bytes() for file in files if file.exists()}
    try:
        yield
    except BaseException:
        for file, content in stored.items():
            paths.write_private(file, content)
        raise


def command(
    name: str, host: str, argv: Sequence[str], *options: str, candidate: bool = False
) -> list[str]:
    """Return the command line that runs `argv` on a host. Its output follows START_MARKER."""
    line = f"echo {START_MARKER}; cd && exec {shlex.join(argv)}"
    file = candidate_config(name, host) if candidate else config(name, host)
    return [*ssh_command(file, *options), host, line]


def run(  # noqa: PLR0913 - half of them are optional
    classroom: Classroom,
    host: str,
    argv: Sequence[str],
    stdin: bytes | IO[bytes] = b"",
    seconds: float = 90,
    *,
    candidate: bool = False,
) -> process.ExecResult:
    """Run a command on a host, or raise ProviderError. `candidate` selects its new settings."""
    limited = ["sh", "-c", f'ulimit -f {MAX_OUTPUT_BYTES // 512}; exec "$@"', "sh"]
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        try:
            code = subprocess.run(
                [*limited, *command(classroom.name, host, argv, candidate=candidate)],
                input=stdin if isinstance(stdin, bytes) else None,
                stdin=None if isinstance(stdin, bytes) else stdin,
                stdout=out,
                stderr=err,
                env=process.clean_environment(),
                timeout=seconds * classroom.patience,
                check=False,
            ).returncode
        except subprocess.TimeoutExpired as error:
            raise ProviderError(f"the command timed out after {error.timeout:.0f} s") from error
        out.seek(0)
        err.seek(0)
        output, log = (file.read().decode(errors="replace") for file in (out, err))
    if len(log) > _MAX_LOG:
        log = f"warning: only the last {_MAX_LOG} characters of its log are read\n{log[-_MAX_LOG:]}"
    log = "\n" + printable(log)
    if code:
        reason = "the SSH connection failed" if code == _SSH_FAILED else f"exit code {code}"
        message = log.partition("\nerror: ")[2][:4000] or f"{reason}: {log[-500:].strip()}"
        raise ProviderError(message.strip())
    return process.ExecResult(code, output.partition(f"{START_MARKER}\n")[2], log)
