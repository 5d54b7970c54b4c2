# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Documentation of the inspect action."""

DOCUMENTATION = """
module: inspect
short_description: Collect the facts that labtool.node.plan needs
description:
  - Reads a host's addresses, routes, resources, clock and existing cluster files.
author: the labtool authors
"""

EXAMPLES = """
- name: Inspect the host
  labtool.node.inspect:
  register: lab_host
"""
