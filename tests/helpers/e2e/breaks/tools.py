"""Faults for the add-ons that install programs."""

from __future__ import annotations

from tests.helpers.e2e.breaks.model import Batch, Fault, Step

_HOME = "/usr/local/lib/labtool"
_COMPLETIONS = "/usr/local/share/bash-completion/completions"

BATCH = Batch(
    "tools",
    (
        Fault(
            "the helm binary on w1 is empty",
            (Step("w1", f"keep {_HOME}/helm; : >{_HOME}/helm", f"back {_HOME}/helm"),),
            {"TOOLS-HELM[w1]": "helm on w1 failed to render a chart"},
            also=("TOOLS-TAB[w1]",),
            why="helm generates its own completions",
        ),
        Fault(
            "yq is missing on w1",
            (Step("w1", f"keep {_HOME}/yq; rm {_HOME}/yq", f"back {_HOME}/yq"),),
            {"TOOLS-YQ[w1]": "yq on w1 failed to read a value"},
            also=("TOOLS-TAB[w1]",),
            why="yq generates its own completions",
        ),
        Fault(
            "helm's Bash completion is missing on m1",
            (
                Step(
                    "m1",
                    f"keep {_COMPLETIONS}/helm; rm {_COMPLETIONS}/helm",
                    f"back {_COMPLETIONS}/helm",
                ),
            ),
            {"TOOLS-TAB[m1]": "does not offer: helm install$"},
        ),
    ),
    only=("TOOLS",),
)

BUILDER = Batch(
    "builder",
    (
        Fault(
            "Podman's container monitor is missing on w1",
            (Step("w1", "keep /usr/bin/conmon; rm /usr/bin/conmon", "back /usr/bin/conmon"),),
            {"BUILDER-IMAGE[w1]": "failed to build and run an image on w1"},
        ),
    ),
    only=("BUILDER",),
)

SECURITY_TOOLS = Batch(
    "security-tools",
    (
        Fault(
            "cosign is missing on w1",
            (Step("w1", f"keep {_HOME}/cosign; rm {_HOME}/cosign", f"back {_HOME}/cosign"),),
            {"SECURITY-TOOLS-START[w1]": "cosign on w1 failed to start"},
        ),
    ),
    only=("SECURITY-TOOLS",),
)

GVISOR = Batch(
    "gvisor",
    (
        Fault(
            "runsc is missing on w1",
            (Step("w1", f"keep {_HOME}/runsc; rm {_HOME}/runsc", f"back {_HOME}/runsc"),),
            {"GVISOR-SANDBOX[w1]": "runsc on w1 failed to start a sandbox"},
        ),
    ),
    only=("GVISOR",),
)
