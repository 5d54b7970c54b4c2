"""Tests the shared shell and its cache, with a real /bin/sh."""

from contextlib import closing
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from testinfra.host import Host

from labtool.verify.model import CheckFailed
from labtool.verify.node.shell import CachingBackend, Shell, process_pipe

TEXT = st.text(st.characters(codec="utf-8", exclude_characters="\0"))


def start():
    """Return a shell that prints a login banner first."""
    return closing(Shell("local", partial(process_pipe, ["sh", "-c", "echo Welcome; exec sh"])))


@settings(derandomize=True, max_examples=40, deadline=None)
@given(TEXT, TEXT, st.integers(0, 254))
def test_verify_shell_separates_stdout_stderr_and_exit_code(out, err, code):
    with start() as shell:
        result = shell.run("printf %%s %s; printf %%s %s >&2; exit %s", out, err, str(code))
    assert (result.stdout, result.stderr, result.rc) == (out, err.rstrip("\n"), code)


@pytest.mark.parametrize("line", ["echo 'open", "cat", "exit 3", "x=1; set -e", "seq 99999"])
def test_verify_shell_command_does_not_affect_the_next(line):
    """The commands have a syntax error, read stdin, exit, change the shell or print a lot."""
    with start() as shell:
        shell.run(line)
        assert shell.run("false; echo next$x").stdout == "next\n"


def test_verify_caching_backend_runs_each_command_once(three_masters, tmp_path):
    """A retry uses a new cache."""
    with start() as shell:
        old, new = (Host(CachingBackend(three_masters.node("m1"), shell, 30)) for _ in range(2))
        tmp_path.chmod(0o700)
        assert old.file(str(tmp_path)).mode == 0o700
        tmp_path.chmod(0o750)
        assert (old.file(str(tmp_path)).mode, new.file(str(tmp_path)).mode) == (0o700, 0o750)


@pytest.mark.parametrize("line", ["sleep 2", "kill $$"])
def test_verify_shell_fails_all_later_commands_once_a_node_is_unresponsive(three_masters, line):
    """The command either hangs or closes the connection."""
    with start() as shell:
        snapshot = CachingBackend(three_masters.node("m1"), shell, 0.5)
        for command in (line, "true"):
            with pytest.raises(CheckFailed, match=r"m1 .* did not respond"):
                snapshot.run(command)
