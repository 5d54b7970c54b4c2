# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Provides the `in_url` filter of labtool's templates to Ansible tasks."""

from __future__ import annotations

from collections.abc import Callable

from labtool.model.spec.networks import in_url

DOCUMENTATION = """
name: in_url
short_description: Format an IP address for use in a URL
description:
  - Encloses an IPv6 address in brackets. Other values are returned unchanged.
author: the labtool authors
options:
  _input: {description: "an IPv4 or IPv6 address", type: str, required: true}
"""

EXAMPLES = """
# https://127.0.0.1:6443, or https://[::1]:6443 if IPv6 is the primary family
url: "https://{{ lab.loopback | labtool.node.in_url }}:6443"
"""

RETURN = """
_value: {description: "the address, in brackets if it is IPv6", type: str}
"""


class FilterModule:
    """The entry point of an Ansible filter plugin."""

    def filters(self) -> dict[str, Callable[[str], str]]:
        """Return the filters by name."""
        return {"in_url": in_url}
