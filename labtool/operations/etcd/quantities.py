"""Formats byte counts and durations for the output of the `labtool etcd` commands."""

from __future__ import annotations

_MINUTE, _HOUR, _DAY = 60, 3600, 86400
_KIB = 1024


def format_size(count: float) -> str:
    """Format a byte count in B, KiB, MiB or GiB."""
    for unit in ("B", "KiB", "MiB", "GiB"):
        if abs(count) < _KIB or unit == "GiB":
            break
        count /= _KIB
    return (
        f"{count:.0f} {unit}" if unit == "B" or float(count).is_integer() else f"{count:.1f} {unit}"
    )


def format_duration(seconds: float | None) -> str:
    """Format a duration in a unit from milliseconds to days. None becomes `-`."""
    if seconds is None:
        return "-"
    if seconds < 1:
        return f"{seconds * 1000:.1f} ms"
    for unit, length in (("days", _DAY), ("h", _HOUR), ("min", _MINUTE)):
        if seconds >= 2 * length:
            return f"{seconds / length:.0f} {unit}"
    return f"{seconds:.1f} s"
