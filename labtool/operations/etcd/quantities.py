"""Formats byte counts and durations for the output of the `labtool etcd` commands."""

from __future__ import annotations

from labtool.console import format_duration

# Shorter durations are shown with a decimal place.
_PRECISE_SECONDS = 120
_KIB = 1024
MIB = 1024**2


def format_size(count: float) -> str:
    """Format a byte count in B, KiB, MiB or GiB."""
    for unit in ("B", "KiB", "MiB", "GiB"):
        if abs(count) < _KIB or unit == "GiB":
            break
        count /= _KIB
    return (
        f"{count:.0f} {unit}" if unit == "B" or float(count).is_integer() else f"{count:.1f} {unit}"
    )


def format_timing(seconds: float | None) -> str:
    """Format a measured duration, such as `1.2 ms`, `3.0 s` or `5 min`. None becomes `-`."""
    if seconds is None:
        return "-"
    if seconds < 1:
        return f"{seconds * 1000:.1f} ms"
    return f"{seconds:.1f} s" if seconds < _PRECISE_SECONDS else format_duration(seconds)
