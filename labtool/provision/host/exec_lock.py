"""Keeps labtool's processes from starting a command in a container that another one is pausing.

labtool.provision.providers.docker_pause explains why. The kernel releases a killed process's lock.
"""

from __future__ import annotations

import fcntl
import os
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from labtool import paths
from labtool.errors import ProviderError
from labtool.wait import poll

# Containers share a fixed set of files, so that a removed container leaves none behind.
_FILES = 256


@contextmanager
def shared(container: str) -> Iterator[None]:
    """Wait until no process is pausing a container, and delay any pause during the block."""
    with ExitStack() as stack:
        with suppress(OSError):  # `stop` and `delete` must work on a full or read-only disk
            fcntl.flock(stack.enter_context(_opened(container)), fcntl.LOCK_SH)
        yield


@contextmanager
def exclusive(container: str, seconds: float) -> Iterator[None]:
    """Delay the start of all commands in a container during the block.

    Raises:
        ProviderError: the daemon has not accepted an earlier command within `seconds`.
    """
    with _opened(container) as descriptor:
        for _ in poll(seconds, every=0.005):
            with suppress(BlockingIOError):
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
        else:
            raise still_starting(container, seconds)
        yield


def still_starting(container: str, seconds: float) -> ProviderError:
    """Return the error for a container that cannot be paused safely."""
    return ProviderError(
        f"cannot pause {container}: a command on it has not started within {seconds:.0f} s",
        cause="the Docker daemon is overloaded or does not respond",
        next_step="labtool doctor, then try again",
    )


@contextmanager
def _opened(container: str) -> Iterator[int]:
    directory = paths.private_dir(paths.private_dir(paths.state_dir()) / "exec-locks")
    file = directory / str(zlib.crc32(container.encode()) % _FILES)
    descriptor = os.open(file, os.O_RDONLY | os.O_CREAT, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
