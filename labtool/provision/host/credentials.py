"""Lets the Docker SDK pull public images if the configured credential helper does not work."""

from __future__ import annotations

import warnings
from typing import Any

from docker.auth import AuthConfig
from docker.errors import DockerException


class OptionalHelpers(AuthConfig):
    """The logins in ~/.docker/config.json, whose credential helpers may fail.

    The SDK asks the helper before every pull. Docker Desktop's helper is missing in the container
    that runs labtool if Docker is in a VM, and its setting remains after Docker Desktop is
    uninstalled.
    """

    def resolve_authconfig(self, registry: str | None = None) -> Any:
        """Return the helper's login or, if it fails, the one in the file, as the CLI does."""
        try:
            with warnings.catch_warnings(action="ignore"):
                return super().resolve_authconfig(registry)
        except DockerException:
            return AuthConfig({"auths": self.auths}).resolve_authconfig(registry)
