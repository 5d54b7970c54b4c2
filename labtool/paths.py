"""Where labtool keeps things, decided once.

`LABTOOL_HOME` puts everything below one folder (tests and trials use that);
otherwise the user's state and cache folders, as the XDG base directory
specification has them, are used.

Roles, templates and other folders that travel with the code lie in `labtool/_assets` in a wheel;
in a clone they are the top-level folders of the repository (pyproject.toml maps the one to the
other).

What lies in a folder of the package counts by lying there: `modules` and `defined` find it.
"""

from __future__ import annotations

import hashlib
import importlib
import os
import pkgutil
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Protocol, TypeVar

from platformdirs.unix import Unix

# Also on macOS, so that the controller container uses the same paths.
_DIRS = Unix("labtool", appauthor=False)
_CONTROL_DIR_MAX = 48
_PACKAGE = Path(__file__).resolve().parent
_ASSETS = _PACKAGE / "_assets" if (_PACKAGE / "_assets").is_dir() else _PACKAGE.parent
_COLLECTION_ASSETS: dict[str, Path] = {}


class Named(Protocol):
    """What has a name of its own."""

    @property
    def name(self) -> str:
        """As people write it."""
        ...


Kind = TypeVar("Kind", bound=Named)


def _home() -> Path | None:
    value = os.environ.get("LABTOOL_HOME")
    return Path(value).expanduser().absolute() if value else None


def private_dir(path: Path) -> Path:
    """Make a folder that only its owner can enter, with its parents."""
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.chmod(0o700)
    return path


def write_private(path: Path, content: bytes, *, lasting: bool = False) -> None:
    """Write a file that only its owner can read, whole or not at all.

    Args:
        path: the file.
        content: all of it.
        lasting: whether that holds after a power cut too, which takes a moment.
    """
    handle, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(content)
            if lasting:
                file.flush()
                os.fsync(file.fileno())
        Path(name).replace(path)
    except BaseException:
        Path(name).unlink(missing_ok=True)
        raise


def state_dir() -> Path:
    """Labs, logs and locks: what can't be made again."""
    home = _home()
    return home / "state" if home else _DIRS.user_state_path


def cache_dir() -> Path:
    """Built binaries and images: what can be made again.

    `LABTOOL_CACHE` moves it by itself, so that several homes share one cache.
    """
    value = os.environ.get("LABTOOL_CACHE")
    if value:
        return Path(value).expanduser().absolute()
    home = _home()
    return home / "cache" if home else _DIRS.user_cache_path


def control_dir(state: Path) -> Path:
    """Where ssh keeps the sockets of lasting connections to a lab's machines.

    A folder of the lab's own: another lab may have machines of the same names. A Unix socket's path
    has 108 bytes at most (unix(7)); a name of 40, and 17 more while it is made, come behind this.
    """
    folder = state / "cp"
    if len(str(folder)) > _CONTROL_DIR_MAX:
        own = hashlib.sha256(str(state).encode()).hexdigest()[:8]
        folder = Path(tempfile.gettempdir()) / f"labtool-{os.getuid()}" / own
    return private_dir(folder)


def labs_dir() -> Path:
    """One folder per lab."""
    return state_dir() / "labs"


def lab_dir(name: str) -> Path:
    """The state folder of one lab (not made here)."""
    return labs_dir() / name


def log_dir() -> Path:
    """Logs of the engine we started, and of our own bugs."""
    return state_dir() / "logs"


def asset(name: str) -> Path:
    """A folder that travels with the code: roles, playbooks, templates, inventory or artifacts.

    Raises:
        FileNotFoundError: the installation is broken.
    """
    path = _COLLECTION_ASSETS.get(name, _ASSETS / name)
    if not path.is_dir():
        raise FileNotFoundError(path)
    return path


def lock_file() -> Path:
    """The pinned Python dependencies."""
    return _ASSETS / "requirements.lock"


def source() -> tuple[Path, str]:
    """The directory that contains the code and assets, and its path below a sys.path entry."""
    return (_ASSETS, ".") if _PACKAGE.parent == _ASSETS else (_PACKAGE, _PACKAGE.name)


def use_collection(root: Path) -> None:
    """Prefer the roles and templates of an installed collection to those of this package."""
    _COLLECTION_ASSETS.update({n: root / n for n in ("roles", "templates") if (root / n).is_dir()})


def collections_path() -> Path:
    """The folder that holds our own Ansible collection, `labtool.node`."""
    return _PACKAGE / "collections"


def modules(package: str, first: Iterable[str] = ()) -> tuple[str, ...]:
    """The modules of one of our packages: these first, then all others that lie there."""
    folder = _PACKAGE.parent.joinpath(*package.split("."))
    there = (module.name for module in pkgutil.iter_modules([str(folder)]))
    return tuple(dict.fromkeys((*first, *(name for name in there if not name.startswith("_")))))


def defined(package: str, kind: type[Kind], first: Iterable[str] = ()) -> dict[str, Kind]:
    """What the modules of a package have of this kind by its name, in the same order."""
    found = {
        one.name: one
        for module in modules(package)
        for one in vars(importlib.import_module(f"{package}.{module}")).values()
        if isinstance(one, kind)
    }
    return {name: found[name] for name in dict.fromkeys((*first, *found))}
