"""The CNI plugins that lab.yaml accepts. `labtool.model.plan.cni` describes how each one runs."""

from __future__ import annotations

from enum import StrEnum


class CniName(StrEnum):
    """The valid values of `cni`, in the order in which they are listed to users."""

    FLANNEL = "flannel"
    CALICO = "calico"
    CILIUM = "cilium"
    NONE = "none"


# These plugins always enforce NetworkPolicies, so `network_policies` does not apply to them.
NATIVE_POLICIES = frozenset({CniName.CALICO, CniName.CILIUM})
# These plugins do not start on a node without a pod CIDR.
NEED_POD_CIDR = frozenset({CniName.FLANNEL})
