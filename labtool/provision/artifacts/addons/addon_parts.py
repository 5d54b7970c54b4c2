"""Defines the binaries and images of each add-on.

They are built on demand and are not in the node image. As in
`labtool.provision.artifacts.binaries.parts`, each binary is pinned by a directory of Go modules.

A part is a group of binaries that are built from one pinned source. `directory` names that source,
and `seconds` is its estimated build time on two cores. An image's `files` map each path in the
image to a part and one of its binaries.
"""

from __future__ import annotations

from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.addons.cloud_controller import CLOUD_CONTROLLER, MANAGER
from labtool.model.plan.addons.gateway import GATEWAY
from labtool.model.plan.addons.gvisor import GVISOR
from labtool.model.plan.addons.load_balancer import LOAD_BALANCER
from labtool.model.plan.addons.metrics import METRICS
from labtool.model.plan.addons.monitoring import MONITORING
from labtool.model.plan.addons.registry import REGISTRY
from labtool.model.plan.addons.security_tools import (
    CONFTEST_VERSION,
    COSIGN_VERSION,
    SECURITY_TOOLS,
)
from labtool.model.plan.addons.storage import STORAGE
from labtool.model.plan.addons.tools import TOOLS, YQ_VERSION
from labtool.provision.artifacts.binaries.parts import STRIP_LDFLAGS, ArtifactPart, Binary
from labtool.provision.artifacts.container_images.images import BUSYBOX, STATIC, Image

_TRAEFIK = "github.com/traefik/traefik/v3"
_METALLB = "go.universe.tf/metallb"
_CONFTEST = "github.com/open-policy-agent/conftest"
_VICTORIA_METRICS = "github.com/VictoriaMetrics/VictoriaMetrics"
# `PARTS` and `IMAGES` are keyed by add-on name.
PARTS: dict[str, tuple[ArtifactPart, ...]] = {
    # Some add-ons need nothing beyond the node image.
    **dict.fromkeys(ADD_ONS, ()),
    METRICS.name: (
        ArtifactPart(
            name="metrics-server",
            version=METRICS.version,
            directory="metrics-server",
            module="sigs.k8s.io/metrics-server",
            binaries=(Binary("metrics-server", "sigs.k8s.io/metrics-server/cmd/metrics-server"),),
            # Built with upstream's own dependency versions, because its generated type names match
            # no others.
            seconds=160,
        ),
    ),
    STORAGE.name: (
        ArtifactPart(
            name="local-path-provisioner",
            version=STORAGE.version,
            directory="local-path-provisioner",
            module="github.com/rancher/local-path-provisioner",
            binaries=(
                Binary("local-path-provisioner", "github.com/rancher/local-path-provisioner"),
            ),
            seconds=25,
        ),
    ),
    GATEWAY.name: (
        ArtifactPart(
            name="traefik",
            version=GATEWAY.version,
            directory="traefik",
            module=_TRAEFIK,
            binaries=(Binary("traefik", f"{_TRAEFIK}/cmd/traefik"),),
            seconds=200,
            ldflags=f"{STRIP_LDFLAGS} -X {_TRAEFIK}/pkg/version.Version={GATEWAY.version[1:]}",
        ),
        ArtifactPart(
            name="gateway-api",
            version="v1.6.1",
            directory="traefik",
            module="sigs.k8s.io/gateway-api",
            binaries=(Binary("gateway-api.yaml", "config/crd/standard"),),
            seconds=1,
            compiler="copy",  # copy the module's YAML manifests; nothing is compiled
        ),
    ),
    LOAD_BALANCER.name: tuple(
        ArtifactPart(
            name=f"metallb-{name}",
            version=LOAD_BALANCER.version,
            directory="metallb",
            module=_METALLB,
            binaries=(Binary(name, f"{_METALLB}/{name}"),),
            # Upstream needs newer dependencies than those that Kubernetes is built with.
            seconds=seconds,
        )
        for name, seconds in (("controller", 200), ("speaker", 20))
    ),
    TOOLS.name: (
        ArtifactPart(
            name="helm",
            version=TOOLS.version,
            directory="helm",
            module="helm.sh/helm/v4",
            binaries=(Binary("helm", "helm.sh/helm/v4/cmd/helm"),),
            seconds=60,
            ldflags=f"{STRIP_LDFLAGS} -X helm.sh/helm/v4/internal/version.version={TOOLS.version}",
        ),
        ArtifactPart(
            name="yq",
            version=YQ_VERSION,
            directory="yq",
            module="github.com/mikefarah/yq/v4",
            binaries=(Binary("yq", "github.com/mikefarah/yq/v4"),),
            seconds=20,
        ),
    ),
    MONITORING.name: (
        ArtifactPart(
            name="victoria-metrics",
            version=MONITORING.version,
            directory="victoria-metrics",
            module=_VICTORIA_METRICS,
            # The binary has this name in upstream's releases.
            binaries=(
                Binary("victoria-metrics-prod", f"{_VICTORIA_METRICS}/app/victoria-metrics"),
            ),
            seconds=25,
        ),
    ),
    CLOUD_CONTROLLER.name: (
        ArtifactPart(
            name=MANAGER,
            version=CLOUD_CONTROLLER.version,
            directory=MANAGER,
            module="k8s.io/cloud-provider",
            binaries=(Binary(MANAGER, f"labtool/artifacts/{MANAGER}"),),
            seconds=20,
        ),
    ),
    REGISTRY.name: (
        ArtifactPart(
            name="registry",
            version=REGISTRY.version,
            directory="registry",
            module="github.com/distribution/distribution/v3",
            binaries=(Binary("registry", "labtool/artifacts/registry"),),
            seconds=35,
        ),
    ),
    SECURITY_TOOLS.name: (
        ArtifactPart(
            name="syft",
            version=SECURITY_TOOLS.version,
            directory="syft",
            module="github.com/anchore/syft",
            binaries=(Binary("syft", "github.com/anchore/syft/cmd/syft"),),
            seconds=240,
            ldflags=f"{STRIP_LDFLAGS} -X main.version={SECURITY_TOOLS.version[1:]}",
        ),
        ArtifactPart(
            name="cosign",
            version=COSIGN_VERSION,
            directory="cosign",
            module="github.com/sigstore/cosign/v3",
            binaries=(Binary("cosign", "github.com/sigstore/cosign/v3/cmd/cosign"),),
            seconds=240,
        ),
        ArtifactPart(
            name="conftest",
            version=CONFTEST_VERSION,
            directory="conftest",
            module=_CONFTEST,
            binaries=(Binary("conftest", _CONFTEST),),
            seconds=160,
            ldflags=f"{STRIP_LDFLAGS} -X {_CONFTEST}/internal/version.Version="
            f"{CONFTEST_VERSION[1:]}",
        ),
    ),
    GVISOR.name: (
        ArtifactPart(
            name="gvisor",
            version=GVISOR.version,
            directory="gvisor",
            module="gvisor.dev/gvisor",
            binaries=(
                Binary("runsc", "gvisor.dev/gvisor/runsc"),
                Binary("containerd-shim-runsc-v1", "gvisor.dev/gvisor/shim"),
            ),
            seconds=70,
            ldflags=f"{STRIP_LDFLAGS} -X gvisor.dev/gvisor/runsc/version.version={GVISOR.version}",
        ),
    ),
}
IMAGES: dict[str, tuple[Image, ...]] = {
    **dict.fromkeys(ADD_ONS, ()),
    METRICS.name: (
        Image(
            names=(METRICS.images["metrics-server"],),
            files={"metrics-server": ("metrics-server", "metrics-server")},
            entrypoint=("/metrics-server",),
            user="65534",
        ),
    ),
    STORAGE.name: (
        Image(
            names=(STORAGE.images["local-path-provisioner"],),
            files={
                "usr/bin/local-path-provisioner": (
                    "local-path-provisioner",
                    "local-path-provisioner",
                )
            },
            # Upstream's image has no shell, and creates volumes with a separate helper image. With
            # a shell, this image can be its own helper and is already on every node.
            layers=(STATIC, BUSYBOX),
            cmd=("/usr/bin/local-path-provisioner",),
        ),
    ),
    GATEWAY.name: (
        Image(
            names=(GATEWAY.images["traefik"],),
            files={"usr/local/bin/traefik": ("traefik", "traefik")},
            entrypoint=("/usr/local/bin/traefik",),
            user="65534",
        ),
    ),
    LOAD_BALANCER.name: tuple(
        Image(
            names=(LOAD_BALANCER.images[f"metallb-{name}"],),
            files={name: (f"metallb-{name}", name)},
            entrypoint=(f"/{name}",),
        )
        for name in ("controller", "speaker")
    ),
    MONITORING.name: (
        Image(
            names=(MONITORING.images["victoria-metrics"],),
            files={"victoria-metrics-prod": ("victoria-metrics", "victoria-metrics-prod")},
            # It listens only on the pod's loopback address, so it needs exec probes.
            layers=(STATIC, BUSYBOX),
            entrypoint=("/victoria-metrics-prod",),
        ),
    ),
    CLOUD_CONTROLLER.name: (
        Image(
            names=(CLOUD_CONTROLLER.images[MANAGER],),
            files={MANAGER: (MANAGER, MANAGER)},
            entrypoint=(f"/{MANAGER}",),
            user="65534",
        ),
    ),
    REGISTRY.name: (
        Image(
            names=(REGISTRY.images["registry"],),
            files={"bin/registry": ("registry", "registry")},
            entrypoint=("/bin/registry",),
        ),
    ),
}


def all_parts() -> tuple[ArtifactPart, ...]:
    """Return the parts of all add-ons."""
    return tuple(part for add_on_parts in PARTS.values() for part in add_on_parts)
