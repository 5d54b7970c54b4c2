"""Signal handling: Ctrl-C, SIGTERM and SIGHUP give exit code 130 whenever they arrive."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

SWALLOWED_INTERRUPT_SCRIPT = """
import os, signal, time, weakref
from labtool import cli

class Thing: pass

def burn(_reference):
    os.kill(os.getpid(), signal.SIGINT)
    for _ in range(1000): pass

def command(argv):
    thing = Thing()
    reference = weakref.ref(thing, burn)
    del thing
    time.sleep({seconds})
    print("over")
    return 130

{more}
cli.run_and_exit(command, None)
"""


def test_ctrl_c_swallowed_by_a_weakref_callback_is_raised_again() -> None:
    assert run_python(SWALLOWED_INTERRUPT_SCRIPT.format(seconds=20, more="")) == (130, "", "")


def test_ctrl_c_during_shutdown_keeps_the_exit_code() -> None:
    """Python has removed its handler by then, so the signal would kill the process."""
    more = """
class Late:
    def __del__(self, kill=os.kill, me=os.getpid(), number=signal.SIGINT): kill(me, number)
late = Late()
"""
    assert run_python(SWALLOWED_INTERRUPT_SCRIPT.format(seconds=0, more=more)) == (
        130,
        "over\n",
        "",
    )


@pytest.mark.parametrize("number", ["SIGTERM", "SIGHUP"])
def test_sigterm_and_sighup_clean_up_like_ctrl_c(number: str) -> None:
    script = f"""
import os, signal, time
from labtool import cli

def command(argv):
    try:
        os.kill(os.getpid(), signal.{number})
        time.sleep(20)
    finally:
        print("tidied up")

cli.run_and_exit(command, None)
"""
    assert run_python(script) == (130, "tidied up\n", "")


def test_ctrl_c_inside_exec_still_exits_130(tmp_path: Path) -> None:
    """Importing a dataclass calls exec(). `python -m` would then kill itself at exit."""
    script = """
import os, signal, time
from labtool import cli

def command(argv):
    try:
        exec("os.kill(os.getpid(), signal.SIGINT); time.sleep(20)")
    except KeyboardInterrupt:
        return 130

cli.run_and_exit(command, None)
"""
    (tmp_path / "program.py").write_text(script, encoding="utf-8")
    assert run_python("program", "-m", cwd=tmp_path) == (130, "", "")


def run_python(script: str, mode: str = "-c", cwd: Path | None = None) -> tuple[int, str, str]:
    """Run Python and return its exit code, stdout and stderr."""
    # Reset the signals, because a test runner may ignore them and children inherit that.
    argv = ["env", "--default-signal=INT,TERM,HUP", sys.executable, mode, script]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False, cwd=cwd)
    return result.returncode, result.stdout, result.stderr
