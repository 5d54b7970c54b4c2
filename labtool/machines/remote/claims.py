"""Whose lab machines have: they note its name, and two users may choose the same one."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from labtool.errors import PreflightError
from labtool.machines.remote.facts import Machine

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


def refuse_anothers(machines: Sequence[Machine], lab: str, keys: Path) -> None:
    """Stop before new keys would be written over those of a cluster that runs.

    Args:
        machines: as they were found.
        lab: the name of the lab that is asked for.
        keys: the folder where its keys are, if it is this user's.

    Raises:
        PreflightError: machines have a lab of this name whose keys aren't here.
    """
    taken = [m for m in machines if m.facts.lab == lab]
    # While CAs are replaced, there are an old one and a new one here as on machines.
    own = _certificates(file.read_text(encoding="ascii") for file in keys.glob("ca*.crt"))
    there = _certificates(m.facts.authority for m in taken)
    if (own and not there) or own & there or not taken:
        return
    raise PreflightError(
        f"{', '.join(m.host.machine for m in taken)} already run a lab {lab} with different "
        "keys; nothing was changed",
        cause=f"the CA of that cluster is not in {keys}",
        next_step="run labtool as the user and on the computer that created the lab, or use "
        f"other hosts. If the state directory is lost, restore {keys.parent} from a backup or "
        "remove the lab manually (docs/ssh.md)",
    )


def _certificates(texts: Iterable[str]) -> set[str]:
    return {found for text in texts for found in _CERTIFICATE.findall(text)}
