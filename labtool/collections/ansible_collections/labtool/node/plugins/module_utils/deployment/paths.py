# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Defines the paths on a node that several Ansible modules use."""

from __future__ import annotations

from pathlib import Path

MANIFESTS = Path("/etc/kubernetes/manifests")
