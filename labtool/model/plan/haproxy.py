"""Parses values of HAProxy's configuration."""

import re

_UNITS = {"us": 1e-6, "ms": 1e-3, "": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}


def seconds(text: str) -> float:
    """Parse a duration such as `1h` or `1500`, which is in milliseconds. An invalid one is 0."""
    match = re.fullmatch(r"(\d{1,12})([a-z]*)", text)
    return int(match[1]) * _UNITS.get(match[2], 0) if match else 0.0
