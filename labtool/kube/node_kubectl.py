"""Runs kubectl on a lab's first control-plane node."""

from __future__ import annotations

import re

from labtool.machines import Provider
from labtool.plan.topology import Topology

_KUBECTL = ("kubectl", "--kubeconfig=/etc/kubernetes/super-admin.conf")
# Log lines and warnings, such as those about an unavailable metrics-server.
_NOISE = re.compile(r"^(?:[EWI]\d{4} |Warning: ).*\n?", re.MULTILINE)


def kubectl(topology: Topology, provider: Provider, *words: str) -> tuple[int, str]:
    """Return the exit code and the output, which includes stderr if the command failed."""
    done = provider.execute(topology, topology.masters[0], [*_KUBECTL, *words])
    output = f"{done.output}\n{done.error}" if done.code else done.output
    return done.code, _NOISE.sub("", output).strip()
