"""labtool: real, highly available Kubernetes labs on your own machine."""

from labtool.errors import LabtoolError
lazy from labtool.api.lab import Lab

__all__ = ["Lab", "LabtoolError"]
__version__ = "0.7.0.dev0"
