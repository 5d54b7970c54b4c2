"""labtool: real, highly available Kubernetes labs on your own machine."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from labtool import _moved
from labtool.errors import LabtoolError

__all__ = ["Lab", "LabtoolError"]
__version__ = "0.6.0"

# First, or a former package's leftover __pycache__ would be imported as a namespace package.
sys.meta_path.insert(0, _moved.Importer())

if TYPE_CHECKING:
    from labtool.api.lab import Lab
else:

    def __getattr__(name: str) -> type:
        """Import `Lab` on first use to keep the CLI's startup fast."""
        if name != "Lab":
            raise AttributeError(f"module 'labtool' has no attribute {name!r}")
        from labtool.api.lab import Lab  # noqa: PLC0415 - see the docstring

        return Lab
