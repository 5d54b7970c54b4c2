"""Whose a lab is, where several people share an engine.

A lab belongs to whoever has its keys. Its network says who made it and where the state folder is;
that of a lab from before there were such labels says nothing.
"""

from __future__ import annotations

import os
import pwd
import socket
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labtool import paths
from labtool.spec import names

if TYPE_CHECKING:
    from collections.abc import Mapping

LABEL_OWNER = "labtool.owner"
LABEL_FOLDER = "labtool.folder"


@dataclass(frozen=True, slots=True)
class Owner:
    """Who made a lab, as `user@host`, and its state folder; empty where nothing says so."""

    who: str = ""
    folder: str = ""

    @classmethod
    def read(cls, labels: Mapping[str, str]) -> Owner:
        """As a lab's network has it."""
        return cls(labels.get(LABEL_OWNER, ""), labels.get(LABEL_FOLDER, ""))

    def __str__(self) -> str:
        """The owner as the end of a sentence."""
        if self.who:
            return f"owned by {self.who} (state directory: {self.folder})"
        return "owned by another user, or its state directory was deleted"


def labels(lab: str) -> dict[str, str]:
    """What a new lab's network says of its owner."""
    return {LABEL_OWNER: me(), LABEL_FOLDER: str(paths.lab_dir(lab))}


def me() -> str:
    """The user who runs this labtool, and where."""
    try:
        user = pwd.getpwuid(os.getuid()).pw_name
    except KeyError:  # as in a container that was started with a number
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def is_mine(lab: str, owner: Owner) -> bool:
    """Whether a lab of an engine is this user's, with this state folder."""
    here = paths.lab_dir(lab)
    if not owner.who or owner.folder == str(here):
        return here.exists() or owner.who == me()
    # Made with a LABTOOL_HOME that is gone: nobody else has its keys.
    return owner.who == me() and not os.path.exists(owner.folder)  # noqa: PTH110 - never raises


def own_name(lab: str) -> str:
    """A name for a lab like another user's, made of one's own."""
    return names.suggestion(f"{me().partition('@')[0]}-{lab}")
