"""Determines who owns a lab when several users share a Docker daemon.

A lab belongs to the user who has its keys. Labels on the lab's network record who created it and
where its state directory is. Labs created by older versions have no such labels.
"""

from __future__ import annotations

import os
import pwd
import socket
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labtool import paths
from labtool.model.spec import names

if TYPE_CHECKING:
    from collections.abc import Mapping

LABEL_OWNER = "labtool.owner"
LABEL_STATE_DIR = "labtool.folder"


@dataclass(frozen=True, slots=True)
class Owner:
    """A lab's creator (`user@host`) and state directory. Both are empty if not recorded."""

    user: str = ""
    state_dir: str = ""

    @classmethod
    def read(cls, labels: Mapping[str, str]) -> Owner:
        """Read the owner from the labels of a lab's network."""
        return cls(labels.get(LABEL_OWNER, ""), labels.get(LABEL_STATE_DIR, ""))

    def __str__(self) -> str:
        """Describe the owner, in a form that follows "lab NAME is"."""
        if self.user:
            return f"owned by {self.user} (state directory: {self.state_dir})"
        return "owned by another user, or its state directory was deleted"


def labels(lab: str) -> dict[str, str]:
    """Return the ownership labels for a new lab's network."""
    return {LABEL_OWNER: current_user(), LABEL_STATE_DIR: str(paths.lab_dir(lab))}


def current_user() -> str:
    """Return the current user as `user@host`."""
    try:
        user = pwd.getpwuid(os.getuid()).pw_name
    except KeyError:  # the UID has no passwd entry, as is common in containers
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def is_mine(lab: str, owner: Owner) -> bool:
    """Return whether a lab belongs to the current user and LABTOOL_HOME."""
    state_dir = paths.lab_dir(lab)
    if not owner.user or owner.state_dir == str(state_dir):
        return state_dir.exists() or owner.user == current_user()
    # This user created it under a LABTOOL_HOME that no longer exists, so nobody else has its keys.
    return owner.user == current_user() and not os.path.exists(owner.state_dir)  # noqa: PTH110 - never raises


def suggest_name(lab: str) -> str:
    """Suggest an alternative to a taken lab name by prefixing the user's name."""
    return names.suggestion(f"{current_user().partition('@')[0]}-{lab}")
