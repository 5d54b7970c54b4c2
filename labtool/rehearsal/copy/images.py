"""Gives a lab's images the names that the original uses, such as those of a private registry."""

from __future__ import annotations

from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.setup import SYSTEM
from labtool.diagnosis.facts.setup_reader import ADD_ONS
from labtool.model import Json
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.spec import versions
from labtool.model.spec.versions import Versions
from labtool.rehearsal.copy.translation import Translation
from labtool.rehearsal.original import Original


def of_add_ons(original: Original, translate: Translation) -> dict[str, str]:
    """Return the images of kube-proxy and CoreDNS, by component."""
    workloads = {name: original.setup.find(kind, name, SYSTEM) for kind, name in ADD_ONS.items()}
    return {name: _of(w["spec"]["template"], translate) for name, w in workloads.items() if w}


def of_cluster(original: Original, translate: Translation) -> dict[str, str]:
    """Return the images that a new control-plane node needs, by component."""
    node = original.setup.nodes[original.topology.masters[0].name]
    pods = {name: mapping(node.manifest(name)) for name in (ETCD, *CONTROL_PLANE)}
    static = {name: _of(pod, translate) for name, pod in pods.items() if pod}
    return static | of_add_ons(original, translate)


def _of(pod: Json, translate: Translation) -> str:
    return without_digest(translate(pod["spec"]["containers"][0]["image"]))


def without_digest(image: str) -> str:
    """Return a reference that a local image can have."""
    return image.partition("@")[0]


def qualified(name: str) -> str:
    """Add the default registry to a reference, as the kubelet does."""
    registry, slash, _ = name.partition("/")
    if slash and ("." in registry or ":" in registry or registry == "localhost"):
        return name
    return f"docker.io/{name}" if slash else f"docker.io/library/{name}"


def alias(release: Versions, component: str, name: str) -> list[str]:
    """Return the command that tags a component's image with another name, unless that exists."""
    script = 'crictl inspecti -q "$2" >/dev/null 2>&1 || ctr -n k8s.io images tag -- "$1" "$2"'
    return ["sh", "-ec", script, "sh", versions.images(release)[component], qualified(name)]
