"""Matches etcd members to the URLs in the API servers' flags."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from functools import lru_cache

from labtool.model.spec.networks import is_loopback

# The host and port of a URL.
Endpoint = tuple[str, str]
_URL = re.compile(r"://\[?([^,;\s\]/]+)\]?:(\d+)")


def endpoints(*urls: str) -> frozenset[Endpoint]:
    """Return the endpoints in URLs, or in flags that list them."""
    return frozenset(_URL.findall(",".join(urls).lower()))


@lru_cache(maxsize=256)
def remote_endpoints(*urls: str) -> frozenset[Endpoint]:
    """Return only the endpoints that mean the same on every node."""
    return frozenset((host, port) for host, port in endpoints(*urls) if not is_loopback(host))


def is_only_override(
    member: AbstractSet[Endpoint], api_servers: Iterable[Mapping[str, str]]
) -> bool:
    """Return whether a member is only in `--etcd-servers-overrides`, as an etcd for Events is.

    Args:
        member: the member's client endpoints.
        api_servers: the flags of each API server.
    """
    main: set[Endpoint] = set()
    overrides: set[Endpoint] = set()
    for flags in api_servers:
        main |= remote_endpoints(flags.get("etcd-servers", ""))
        overrides |= remote_endpoints(flags.get("etcd-servers-overrides", ""))
    return bool(member & overrides) and not member & main
