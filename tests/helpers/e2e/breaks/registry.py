"""Faults for the registry add-on."""

from __future__ import annotations

from tests.helpers.e2e.breaks.configuration import REAPPLY
from tests.helpers.e2e.breaks.model import Batch, Fault, Step

BATCH = Batch(
    "registry",
    (
        Fault(
            "containerd on w1 has no configuration for the registry",
            (
                Step(
                    "w1",
                    "f=$(echo /etc/containerd/certs.d/localhost*/hosts.toml); keep $f; : >$f",
                    "back /etc/containerd/certs.d/localhost*/hosts.toml",
                ),
            ),
            {"REGISTRY-PULL[w1]": "w1 cannot pull from the registry localhost:"},
        ),
        Fault(
            "the ConfigMap announces another port",
            (
                Step(
                    "m1",
                    "kc -n kube-public get configmap local-registry-hosting -o yaml |\n"
                    "  sed 's/localhost:[0-9]*/localhost:1/' | kc replace -f -",
                    REAPPLY,
                ),
            ),
            {"REGISTRY-HOST": "local-registry-hosting does not announce localhost:"},
        ),
    ),
    only=("REGISTRY",),
)
