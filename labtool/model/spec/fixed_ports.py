"""Rejects component flags (lab.yaml's `extra_args`) that move the API server's or etcd's ports.

Probes, load balancers and labtool's own clients always connect to the default ports.
"""

from __future__ import annotations

from collections.abc import Mapping

_ALLOWED_VALUES = {
    ("apiserver", "secure-port"): ("6443",),
    ("apiserver", "bind-address"): ("0.0.0.0", "::"),  # noqa: S104 - only compared
}
_ETCD_URLS = {
    "listen-client-urls": ("https://", ":2379"),
    "advertise-client-urls": ("https://", ":2379"),
    "listen-peer-urls": ("https://", ":2380"),
    "initial-advertise-peer-urls": ("https://", ":2380"),
    "listen-metrics-urls": ("http://", ":2381"),
}
_REASON = "because labtool's probes and clients connect there"


def require(section: str, flags: Mapping[str, str]) -> None:
    """Check one component's flags.

    Raises:
        ValueError: a flag moves a fixed port.
    """
    for flag, value in flags.items():
        allowed = _ALLOWED_VALUES.get((section, flag), (value,))
        if value not in allowed:
            hint = "; api_port sets the port on your host" if flag == "secure-port" else ""
            raise ValueError(
                f"--{flag} must be {' or '.join(allowed)}, {_REASON}. Remove the flag{hint}"
            )
        if section == "etcd" and flag in _ETCD_URLS:
            scheme, port = _ETCD_URLS[flag]
            if not any(url.startswith(scheme) and url.endswith(port) for url in value.split(",")):
                raise ValueError(
                    f"--{flag} must include {scheme}ADDRESS{port}, {_REASON}. "
                    "List other URLs after it, separated by commas"
                )
