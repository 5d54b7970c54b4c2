"""Names the pinned Kubernetes versions, so that updating them changes no test."""

from __future__ import annotations

from labtool.model.spec import versions


def patch_of(minor: str) -> str:
    """Return the pinned patch of a minor version such as `1.37`."""
    return versions.PINS["minors"][f"v{minor}"]["kubernetes"]


def minor_from_default(offset: int) -> str:
    """Return the minor version at a distance from the default one, such as `1.36` for -1."""
    return f"1.{versions.minor(versions.DEFAULT) + offset}"


DEFAULT_MINOR, PREVIOUS_MINOR = minor_from_default(0), minor_from_default(-1)
PREVIOUS = patch_of(PREVIOUS_MINOR)
# The first minor version that labtool does not know.
NEXT_MINOR = f"1.{versions.minor(versions.NEWEST) + 1}"
