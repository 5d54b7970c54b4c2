"""Runs kubectl on a lab's first control-plane node."""

from __future__ import annotations

import re

from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider

_KUBECTL = ("kubectl", "--kubeconfig=/etc/kubernetes/super-admin.conf")
# Log lines and warnings, such as those about an unavailable metrics-server.
_NOISE = re.compile(r"^(?:[EWI]\d{4} |Warning: ).*\n?", re.MULTILINE)


def kubectl(topology: Topology, provider: Provider, *args: str) -> tuple[int, str]:
    """Return the exit code and the output, which includes stderr if the command failed."""
    result = provider.execute(topology, topology.masters[0], [*_KUBECTL, *args])
    output = f"{result.output}\n{result.error}" if result.code else result.output
    return result.code, _NOISE.sub("", output).strip()
