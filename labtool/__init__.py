"""labtool: real, highly available Kubernetes labs on your own machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.errors import LabtoolError

__all__ = ["Lab", "LabtoolError"]
__version__ = "0.7.0.dev0"

if TYPE_CHECKING:
    from labtool.api.lab import Lab
else:

    def __getattr__(name: str) -> type:
        """Import `Lab` on first use to keep the CLI's startup fast."""
        if name != "Lab":
            raise AttributeError(f"module 'labtool' has no attribute {name!r}")
        from labtool.api.lab import Lab  # noqa: PLC0415 - see the docstring

        return Lab
