"""Settings for obtaining binaries and images: release or source build, and mirrors.

Command-line options take precedence over lab.yaml, which takes precedence over environment
variables. These settings are not stored with a lab, because every source produces the same lab.
"""

from __future__ import annotations

import os
import re
import urllib.parse
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field, ValidationError

from labtool.errors import UsageError
from labtool.model.spec.fields import ReadableFile, Strict

# The environment variable for each field.
_VARIABLES = {
    "source": "LABTOOL_SOURCE",
    "mirrors": "LABTOOL_MIRRORS",
    "mirrors_only": "LABTOOL_MIRRORS_ONLY",
    "ca": "LABTOOL_CA",
}
# [UPSTREAM_HOST=]URL. Without a host, the mirror serves the files of all upstream hosts.
_MIRROR = re.compile(r"(?:([a-z0-9.-]+)=)?(https?://.+)")


def _mirror(value: str) -> str:
    match = _MIRROR.fullmatch(value)
    if not match or not urllib.parse.urlsplit(match[2]).hostname:
        raise ValueError(
            f"invalid mirror {value!r}: use https://files.example for all download hosts, or "
            "registry.k8s.io=https://mirror.example for one host"
        )
    return value.rstrip("/")


class Downloads(Strict):
    """Sources of binaries and images (docs/labs/artifacts.md)."""

    source: Literal["auto", "release", "build"] = Field(
        "auto",
        description="download upstream release binaries, or build them from pinned sources; auto "
        "builds if a release cannot be downloaded",
    )
    mirrors: tuple[Annotated[str, AfterValidator(_mirror)], ...] = Field(
        (), description="URL or HOST=URL, tried in order before the upstream hosts"
    )
    mirrors_only: bool = Field(default=False, description="never contact the upstream hosts")
    ca: ReadableFile = Field(
        "", description="PEM file with a CA to trust in addition to the system CAs"
    )

    def base_urls(self, host: str, *, files: bool) -> list[str]:
        """Return the base URLs to try for `https://HOST`, in order.

        Args:
            host: the upstream host, such as github.com.
            files: whether the host serves files. A catch-all mirror has a directory for each such
                host.
        """
        urls = []
        for mirror in self.mirrors:
            match = _MIRROR.fullmatch(mirror)
            if match and match[1] == host:
                urls.append(match[2])
            elif match and not match[1] and files:
                urls.append(f"{match[2]}/{host}")
        return urls if self.mirrors_only else [*urls, f"https://{host}"]


_overrides: dict[str, Any] = {}


def use(settings: Downloads) -> None:
    """Override the environment with the explicitly set fields for the rest of this process."""
    _overrides.update(settings.model_dump(exclude_unset=True))


def effective() -> Downloads:
    """Return the download settings in effect for this command.

    Raises:
        UsageError: an environment variable has an invalid value.
    """
    return _resolve(_overrides)


def trusted() -> Downloads:
    """Return the settings without the mirrors of a lab.yaml, which anyone may have written."""
    return _resolve({field: value for field, value in _overrides.items() if field != "mirrors"})


def _resolve(overrides: dict[str, Any]) -> Downloads:
    from_environment = {field: os.environ.get(name) for field, name in _VARIABLES.items()}
    try:
        return Downloads.model_validate(
            {**{k: v for k, v in from_environment.items() if v}, **overrides}
        )
    except ValidationError as error:
        first = error.errors()[0]
        name = _VARIABLES[str(first["loc"][0])]
        raise UsageError(
            f"{name}={os.environ.get(name, '')}: {first['msg'].removeprefix('Value error, ')}",
            next_step="see docs/labs/artifacts.md for the valid values",
        ) from error
