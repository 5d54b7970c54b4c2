"""Selects the host directories and environment variables to pass to the controller container.

labtool runs its commands in that container if the Docker daemon is in a VM. Directories are mounted
at their own paths, so arguments and messages need no translation.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from labtool import paths

# Never mount these from the host, because the container needs its own version of them.
_SYSTEM = (
    "/bin", "/boot", "/dev", "/etc", "/labtool", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys",
    "/usr", "/var/run", "/private/etc",
)  # fmt: skip
_PATH_VARIABLES = ("KUBECONFIG", "LABTOOL_CA", "LABTOOL_SCENARIOS")
_PREFIXES = ("LABTOOL_", "LC_", "ETCDCTL_")
_NAMES = frozenset({
    "COLORTERM", "COLUMNS", "GOPROXY", "GOSUMDB", "HTTP_PROXY", "HTTPS_PROXY", "KUBECONFIG", "LANG",
    "NO_COLOR", "NO_PROXY", "TERM", "TZ",
})  # fmt: skip


def environment() -> dict[str, str]:
    """Return the user's environment variables that labtool reads."""
    kept = {k: v for k, v in os.environ.items() if k.startswith(_PREFIXES) or k.upper() in _NAMES}
    return kept | {
        "HOME": str(Path.home()),
        "XDG_STATE_HOME": str(paths.state_dir().parent),
        "LABTOOL_CACHE": str(paths.cache_dir()),
    }


def directories(extra_paths: Iterable[str]) -> list[Path]:
    """Return the outermost directories that contain the user's files and the named paths."""
    wanted = [Path.home(), Path.cwd(), Path.home() / ".kube/config"]
    wanted += [paths.private_dir(paths.state_dir()), paths.private_dir(paths.cache_dir())]
    from_environment = [
        part for name in _PATH_VARIABLES for part in os.environ.get(name, "").split(":")
    ]
    wanted += [Path(name) for name in (*from_environment, *extra_paths) if name]
    candidates = {
        _existing_directory(Path(normalize(path)))
        for path in wanted
        for normalize in (os.path.abspath, os.path.realpath)
    }
    candidates = {path for path in candidates if not is_system(path)}
    return sorted(path for path in candidates if candidates.isdisjoint(path.parents))


def is_system(path: Path) -> bool:
    """Return whether mounting a directory would hide the container's own files."""
    return any(
        path.is_relative_to(system_dir) or Path(system_dir).is_relative_to(path)
        for system_dir in _SYSTEM
    )


def _existing_directory(path: Path) -> Path:
    return next(candidate for candidate in (path, *path.parents) if os.path.isdir(candidate))  # noqa: PTH112 - never raises


@contextmanager
def markers(mounted: Sequence[Path]) -> Iterator[list[str]]:
    """Create marker files that let the container verify that the directories are shared.

    If the VM has its own directory at the same path, such as /tmp, the mount succeeds, and
    anything written there would be lost.
    """
    state = paths.state_dir()
    names = []
    with ExitStack() as stack:
        for directory in (state, *(path for path in mounted if not state.is_relative_to(path))):
            if os.access(directory, os.W_OK):  # otherwise it receives no output either
                handle, name = tempfile.mkstemp(prefix=".labtool-", dir=directory)
                os.close(handle)
                stack.callback(Path(name).unlink, missing_ok=True)
                names.append(name)
        yield names
