"""Starts a labtool command that outlives the current one, also from the controller container."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Sequence

from labtool.model.plan.host import in_controller
from labtool.provision.in_container.agent import notify_host

REQUEST = "labtool "


def start(arguments: Sequence[str]) -> None:
    """Start a command without waiting for it, and discard its output.

    The controller is removed when its command exits, so from there, the host starts the new one.
    That takes a moment, so do not call this just before the exit.
    """
    if in_controller():
        notify_host(REQUEST + shlex.join(arguments))
        return
    # The shell exits at once, which leaves this process no child to wait for.
    argv = ["sh", "-c", '"$@" &', "sh", sys.executable, "-P", "-m", "labtool", *arguments]
    null = subprocess.DEVNULL
    subprocess.run(argv, stdin=null, stdout=null, stderr=null, start_new_session=True, check=True)
