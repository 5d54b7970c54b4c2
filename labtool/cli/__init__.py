"""The command-line entry point: runs a command and converts errors to exit codes.

Each command is defined in `labtool/cli/commands/<verb>.py` and imported only when it is used, so
that `labtool list` does not load the dependencies of `labtool verify`.
"""

from __future__ import annotations

import errno
import gc
import importlib.util
import linecache
import os
import platform
import sys
import time
from collections.abc import Callable
from itertools import groupby
from typing import Any, NoReturn
lazy import tempfile
lazy import traceback

import click

from labtool import __version__, paths
from labtool.cli import completion, dispatch, signals
from labtool.cli.commands._lazy_group import LazyGroup
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
lazy from labtool.cli.commands import _equivalents

EXIT_BUG = 3
EXIT_INTERRUPTED = 130
_SBIN_DIRECTORIES = ("/usr/local/sbin", "/usr/sbin", "/sbin")

_SECTIONS = {
    "Manage labs": ("create", "list", "status", "delete", "stop", "start", "restart"),
    "Work in a lab": ("kubectl", "kubeconfig", "shell", "cp", "logs", "image"),
    "Inspect and verify": ("verify", "ui", "trace", "diagram", "explain", "ports", "diff"),
    "Operate a cluster": ("node", "addon", "upgrade", "packages", "certs", "etcd"),
    "Rehearse changes to your own cluster": ("upgrade-check", "clone", "rehearse", "plan"),
    "Practice": ("learn", "scenario", "exam", "class"),
    "Save and restore": ("save", "load", "saves"),
    "Set up the host": ("doctor", "artifacts", "bundle", "version"),
}
_SECTION_OF = {name: title for title, names in _SECTIONS.items() for name in names}
_MODULES = {module.replace("_", "-"): module for module in paths.modules("labtool.cli.commands")}
# In the order of `labtool --help`; a command without a section comes last.
COMMANDS = tuple(name for name in dict.fromkeys((*_SECTION_OF, *_MODULES)) if name in _MODULES)


def _summary(name: str) -> str:
    """Return the first line of a command's module, without importing it.

    Importing every command for `--help` would take a second.
    """
    module = importlib.util.find_spec(f"labtool.cli.commands.{_MODULES[name]}")
    line = linecache.getline(str(module and module.origin), 1)
    return line.partition(f"labtool {name}: ")[2].strip('."\n')


class _RootGroup(LazyGroup):
    """The top-level group, whose help has sections."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        listed = self.list_commands(ctx)
        width = max(map(len, listed))
        for title, names in groupby(listed, lambda name: _SECTION_OF.get(name, "Other")):
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), _summary(name)) for name in names])

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        try:
            return super().resolve_command(ctx, args)
        except click.UsageError as error:
            ctx.fail(f"{error.message} Available commands: {', '.join(self.list_commands(ctx))}.")


def _print_completion(ctx: click.Context, _option: click.Parameter, shell: str | None) -> None:
    if shell:
        Console().raw(completion.script(root, shell))
        ctx.exit()


@click.group(
    cls=_RootGroup,
    package="labtool.cli.commands",
    modules=[_MODULES[name] for name in COMMANDS],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    epilog="""\b
Examples:
  labtool create 3-master               Create a highly available cluster
  labtool verify                        Check every component and port
  labtool kubectl -- get nodes          Run kubectl against the lab
  labtool delete --yes                  Delete the lab
  eval "$(labtool --completion bash)"   Enable tab completion""",
)
@click.version_option(__version__, prog_name="labtool")
@click.option("-q", "--quiet", is_flag=True, help="Print only results and errors.")
@click.option(
    "--completion",
    type=click.Choice(completion.SHELLS),
    expose_value=False,
    callback=_print_completion,
    help="Print the script that enables tab completion.",
)
@click.pass_context
def root(ctx: click.Context, quiet: bool) -> None:  # noqa: FBT001 - click passes flags positionally
    """Create, verify, break and repair highly available Kubernetes clusters.

    You can omit the LAB argument if only one lab exists.
    """
    ctx.obj = Console(quiet=quiet, argv=ctx.obj or ())


def main(argv: list[str] | None = None) -> None:
    """Run the command line and exit.

    The exit code is 0 on success, 1 on failure, 2 for a usage error, 3 for a bug and 130 after an
    interruption.
    """
    run_and_exit(run, argv)


def run_and_exit(command: Callable[[list[str] | None], int], argv: list[str] | None) -> NoReturn:
    """Set up signal handling and PATH, run `command`, and exit with its return code."""
    signals.install_handlers()
    # With the default threshold, garbage collection takes a fifth of the time of the imports.
    gc.set_threshold(50_000)
    # The Docker SDK would import paramiko for ssh:// addresses, which labtool rejects.
    sys.modules.setdefault("docker.transport.sshconn", None)  # type: ignore[arg-type]
    # On Debian, PATH lacks the directories of dockerd, modprobe and sysctl, even after `su`.
    os.environ["PATH"] = os.pathsep.join([os.environ.get("PATH", os.defpath), *_SBIN_DIRECTORIES])
    try:
        code = command(argv)
    except KeyboardInterrupt:  # arrived just after the command returned
        code = EXIT_INTERRUPTED
    if code == EXIT_INTERRUPTED:
        signals.ignore_interrupts()
    gc.freeze()  # or Python would traverse all objects several times while it exits
    sys.exit(code)


def run(argv: list[str] | None = None) -> int:  # noqa: PLR0911 - one return per exit code
    """Run the command line and return the exit code."""
    console = Console()
    args = sys.argv[1:] if argv is None else argv
    shell, _, request = os.environ.get(completion.VARIABLE, "").partition("_")
    if request == "complete":
        console.raw(completion.respond(root, shell))
        return 0
    try:
        if dispatch.uses_controller(args):
            return dispatch.run_in_controller(args)
        result = _invoke(args)
    except (click.exceptions.Abort, KeyboardInterrupt) as error:
        # click wraps KeyboardInterrupt in Abort. The original may explain how to resume.
        advice = str(error.__cause__ if isinstance(error.__cause__, KeyboardInterrupt) else error)
        console.error(f"interrupted; {advice or 'run the same command to resume'}")
        return EXIT_INTERRUPTED
    except click.ClickException as error:
        error.show()
        return error.exit_code
    except LabtoolError as error:
        console.error(str(error))
        return error.exit_code
    except BrokenPipeError:
        sys.stderr.close()
        return 0
    except Exception as error:  # noqa: BLE001 - unexpected errors become exit code 3
        if isinstance(error, OSError) and (known_error := _environment_error(error)):
            console.error(str(known_error))
            return known_error.exit_code
        console.error(f"internal error (a bug in labtool): {error}\n{_write_bug_log()}")
        return EXIT_BUG
    return result if isinstance(result, int) else 0


def _invoke(args: list[str]) -> Any:
    """Run a command. If it is invalid here but valid in another tool, report the equivalent."""
    try:
        return root.main(args, prog_name="labtool", standalone_mode=False, obj=args)
    except (click.UsageError, UsageError) as error:
        if equivalent := _equivalents.error(args):
            raise equivalent from error
        raise


def _environment_error(error: OSError) -> LabtoolError | None:
    """Convert an OSError caused by the environment to a LabtoolError, or return None.

    A full disk, a lost Docker connection and an inaccessible path can occur anywhere, and are not
    bugs.
    """
    path_suffix = f" {error.filename}" if error.filename else ""
    # tempfile reports ENOENT if the disk is too full for any temporary file.
    no_temp_dir = str(error.strerror).startswith("No usable temporary directory")
    if error.errno in {errno.ENOSPC, errno.EDQUOT} or no_temp_dir:
        advice = "free disk space (see df -h and labtool artifacts clean)"
        if no_temp_dir or _is_temporary(error.filename):
            advice = f"set TMPDIR to a directory with more space, or {advice}"
        return LabtoolError(
            f"no space left on device{path_suffix and ':'}{path_suffix}",
            cause=str(error.strerror) if no_temp_dir else "",
            next_step=f"{advice}, then run the command again",
        )
    # The Docker SDK raises errors from requests. Match by name, because importing it is slow.
    if type(error).__module__.startswith("requests."):
        return LabtoolError(
            "the connection to the Docker daemon was lost or timed out",
            cause=str(error),
            next_step="run the same command to resume; if it fails again, run labtool doctor",
        )
    if path_suffix and error.errno in {errno.EACCES, errno.EROFS}:
        return LabtoolError(f"cannot access{path_suffix}: {error.strerror}")
    return None


def _is_temporary(path: object) -> bool:
    try:
        return bool(path) and str(path).startswith(f"{tempfile.gettempdir()}/")
    except OSError:  # no directory has room for a file
        return False


def _write_bug_log() -> str:
    """Log the current traceback and return the log's path, or the traceback if that fails."""
    details = f"labtool {__version__}, Python {platform.python_version()}, {platform.platform()}\n"
    details += traceback.format_exc()
    try:
        log = paths.private_dir(paths.log_dir()) / f"bug-{time.strftime('%Y%m%d-%H%M%S')}.log"
        log.write_text(details, encoding="utf-8")
        log.chmod(0o600)
    except OSError:
        return details
    return f"log: {log}"
