"""Where scenarios lie: labtool's own, and folders that a user names."""

from __future__ import annotations

import difflib
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from labtool import paths
from labtool.errors import UsageError
from labtool.scenarios.model import FILE, NAMESPACE, Scenario, read

# More folders, as PATH has them.
VARIABLE = "LABTOOL_SCENARIOS"


def folders(more: Sequence[Path] = ()) -> dict[str, Path]:
    """Every scenario's folder by its id; a user's own wins over labtool's."""
    named = [Path(one).expanduser() for one in os.environ.get(VARIABLE, "").split(":") if one]
    found: dict[str, Path] = {}
    for home in (paths.asset("scenarios"), *named, *more):
        found |= {folder.name: folder for folder in inside(home)}
    return found


def inside(home: Path) -> list[Path]:
    """The folders of one place: itself, or those in it.

    Raises:
        UsageError: none of them is a scenario's.
    """
    if (home / FILE).is_file():
        return [home.resolve()]
    if there := sorted(path.parent.resolve() for path in home.glob(f"*/{FILE}")):
        return there
    raise UsageError(
        f"no scenario found in {home}: expected {FILE} in it or in a subdirectory",
        next_step="labtool scenario new DIR",
    )


def find(name: str, more: Sequence[Path] = ()) -> Scenario:
    """The scenario of this id.

    Raises:
        UsageError: there is none; names what is near.
        SpecError: its file has mistakes.
    """
    known = folders(more)
    if name not in known:
        near = difflib.get_close_matches(name, known, n=3, cutoff=0.4)
        hint = f"; similar names: {', '.join(near)}" if near else ""
        raise UsageError(f"unknown scenario {name!r}{hint}", next_step="labtool scenario list")
    return read(known[name])


def keep(lab: str, folder: Path) -> None:
    """Copy a scenario into the lab's folder: whoever deletes theirs meanwhile can still undo it."""
    copy = _copy(paths.lab_dir(lab), folder)
    copy.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(folder / FILE, copy / FILE)


def _copy(lab: Path, folder: Path) -> Path:
    return lab / "scenarios" / folder.relative_to(folder.anchor)


def again(folder: str, namespace: str = NAMESPACE) -> Scenario:
    """A scenario that was begun, by its folder of then; else its copy, or one of its name.

    labtool itself moves with an upgrade, and a save may be loaded on another machine.

    Raises:
        UsageError: it is nowhere any more.
        SpecError: its file has mistakes.
    """
    then = Path(folder)
    places = [then, *(_copy(lab, then) for lab in paths.labs_dir().glob("*"))]
    now = next((one for one in places if (one / FILE).is_file()), None)
    if (now := now or folders().get(then.name)) is None:
        raise UsageError(
            f"the running scenario {then.name} is no longer in {then.parent}",
            next_step=f"{VARIABLE}=DIR labtool ..., with DIR set to its new directory",
        )
    return read(now, namespace)


def everything(more: Sequence[Path] = ()) -> list[Scenario]:
    """All of them, by domain and name."""
    return sorted(
        (read(folder) for folder in folders(more).values()), key=lambda s: (s.domain, s.id)
    )
