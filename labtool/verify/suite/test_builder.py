"""Checks the builder add-on: Buildah and Podman on each node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.clients.nodes.probe_job import command
from labtool.diagnosis.root_cause.upstream_errors import command_kind
from labtool.model.plan.addons.builder import BUILDER
from labtool.verify.check_registry import check
from labtool.verify.model import cluster, expect, with_add_on

if TYPE_CHECKING:
    from labtool.verify.node.node_view import NodeView

# Builds an image that contains only the node's BusyBox, runs it, and removes it.
_BUILD = """
set -e
context=$(mktemp -d); image=localhost/labtool-verify
trap 'rm -rf "$context"; podman rmi --ignore --force $image >/dev/null' EXIT
cp /bin/busybox "$context"
printf 'FROM scratch\\nCOPY busybox /\\n' > "$context/Containerfile"
buildah build --quiet --tag $image "$context"
podman run --rm --network=none $image /busybox echo container started
"""


@check(
    "BUILDER-IMAGE",
    "Buildah builds an image on the node, and Podman runs it",
    component="kubelet",
    on=with_add_on(BUILDER, cluster),
    probe_jobs={"builder:image": command("sh", "-c", _BUILD)},
)
def test_image(node: NodeView) -> None:
    result = node["builder:image"]
    expect(
        "container started" in result["out"],
        f"failed to build and run an image on {node.name}",
        tried="buildah build, then podman run",
        got=result["err"] or result["out"],
        kind=command_kind(result),
    )
