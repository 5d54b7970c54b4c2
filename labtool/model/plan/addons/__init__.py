"""The built-in add-ons, as the directories of `labtool.addons` declare them."""

from __future__ import annotations

from labtool.model.plan.addons.add_on import AddOn
from labtool.model.spec import addon_names

__all__ = ["ADD_ONS", "AddOn"]

# By name, in the order in which they are listed and installed.
ADD_ONS = {name: AddOn.built_in(name, data) for name, data in addon_names.declarations().items()}
KUBE_VIP, KUBE_VIP_LEASE = ADD_ONS[addon_names.KUBE_VIP], "plndr-cp-lock"
REGISTRY = ADD_ONS["registry"]
(REGISTRY_PORT,) = REGISTRY.host_ports
# The image that `labtool verify` pushes to the registry.
REGISTRY_TEST_IMAGE = "labtool-verify"
