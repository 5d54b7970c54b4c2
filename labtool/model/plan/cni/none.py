"""No CNI plugin: nodes register, then wait for the user to install one.

`checks` names the module that verifies it. `domains` holds the suffixes of its Node annotations and
labels.
"""

from __future__ import annotations

from labtool.model.plan.cni.pod_network import PodNetwork
from labtool.model.spec.cni_names import CniName

# A plugin installed by the user annotates Nodes just as the built-in ones do.
NONE = PodNetwork(name=CniName.NONE.value, checks="no_network", domains=("cilium.io",))
