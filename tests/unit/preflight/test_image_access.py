"""Tests the preflight check that a CNI plugin's images are cached or can be pulled."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from labtool.errors import PreflightError
from labtool.model.plan.topology import Topology
from labtool.preflight import image_access, inspection
from labtool.preflight.findings import Level
from labtool.provision.artifacts.container_images import imported_images
from labtool.provision.artifacts.container_images.imported_images import ImportedImage
from tests.helpers.plans import plan

NODE = "quay.io/calico/node:v3.32.1"
# A proxy with no listener, which makes the real registry unreachable on any host.
DEAD_PROXY = {"https": "http://127.0.0.1:9"}


@dataclass
class Mirror:
    """The repositories of a fake registry, and the requests that it received."""

    port: int
    repositories: set[str] = field(default_factory=set)
    requests: list[str] = field(default_factory=list)


@pytest.fixture
def mirror() -> Iterator[Mirror]:
    """Run a fake registry on loopback."""
    registry = Mirror(0)

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            registry.requests.append(self.path)
            name = self.path.split("/manifests/")[0].removeprefix("/v2/")
            self.send_response(200 if name in registry.repositories else 404)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Suppress logging."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    registry.port = server.server_address[1]
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    yield registry
    server.shutdown()
    server.server_close()
    thread.join()


def lab(**more: Any) -> Topology:
    """Plan a lab with Calico."""
    return plan("1-node", **{"cni": "calico", "proxy": DEAD_PROXY, **more})


def test_unavailable_images_error_suggests_import_and_mirror() -> None:
    with pytest.raises(PreflightError, match="nothing was created") as caught:
        inspection.require(image_access.check(lab()))
    message = str(caught.value)
    for part in (
        NODE,
        "quay.io/calico/cni:v3.32.1",
        "the cache has no copy (https://quay.io: ",
        "labtool artifacts add FILE",
        "registries: {quay.io: {mirrors: [URL]}}",
    ):
        assert part in message


def test_image_preflight_passes_a_mirror_only_if_it_has_every_image(mirror: Mirror) -> None:
    """A mirror on the host is also found under the gateway address that nodes use."""
    planned = lab()
    gateway = f"http://{planned.gateway}:{mirror.port}"
    for url in (f"http://127.0.0.1:{mirror.port}", gateway):
        registries = {"quay.io": {"mirrors": [url]}}
        mirror.repositories = {"calico/node", "calico/cni"}
        (finding,) = image_access.check(lab(registries=registries))
        assert finding.level is Level.FAIL
        assert f"{url}: HTTP 404" in finding.what
        mirror.repositories.add("calico/kube-controllers")
        (finding,) = image_access.check(lab(registries=registries))
        assert (finding.level, finding.what) == (
            Level.OK,
            "3 calico images: pulled by the nodes",
        )
    assert "/v2/calico/node/manifests/v3.32.1?ns=quay.io" in mirror.requests


@pytest.mark.parametrize(
    ("path", "project"), [("/", ""), ("/v2", ""), ("/v2/", ""), ("/v2/hub", "hub/")]
)
def test_registry_mirror_url_is_resolved_like_containerd(
    path: str, project: str, mirror: Mirror
) -> None:
    """The URL may name the API root or a project below it."""
    mirror.repositories = {
        f"{project}calico/{part}" for part in ("node", "cni", "kube-controllers")
    }
    registries = {"quay.io": {"mirrors": [f"http://127.0.0.1:{mirror.port}{path}"]}}
    (finding,) = image_access.check(lab(registries=registries))
    assert finding.level is Level.OK, mirror.requests


@pytest.mark.parametrize(
    ("routing", "bird", "level"),
    [("vxlan", None, Level.OK), ("bgp", b"bird", Level.OK), ("bgp", None, Level.FAIL)],
)
def test_imported_images_need_no_registry_but_bgp_requires_bird(
    routing: str,
    bird: bytes | None,
    level: Level,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    names = [f"quay.io/calico/{part}:v3.32.1" for part in ("node", "cni", "kube-controllers")]
    imported = tuple(ImportedImage((name,), "", "", {}, Path()) for name in names)
    monkeypatch.setattr(imported_images, "for_lab", lambda _: imported)
    monkeypatch.setattr(ImportedImage, "read", lambda *_: bird)
    (finding,) = image_access.check(lab(calico={"routing": routing}))
    assert finding.level is level
    assert ("has no bird" in finding.what) is (level is Level.FAIL)


def test_image_check_is_skipped_for_default_cni(three_masters: Topology) -> None:
    assert image_access.check(three_masters) == []


def test_image_check_works_without_gateway_as_in_ssh_labs(mirror: Mirror) -> None:
    mirror.repositories = {"calico/node", "calico/cni", "calico/kube-controllers"}
    registries = {"quay.io": {"mirrors": [f"http://127.0.0.1:{mirror.port}"]}}
    planned = replace(lab(registries=registries), gateway="")
    (finding,) = image_access.check(planned)
    assert finding.level is Level.OK


@pytest.mark.parametrize("source", ["build", "auto", "release"])
def test_cilium_images_are_built_or_pulled_according_to_source(
    source: str, mirror: Mirror, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`build` queries no registry, `release` never builds, and `auto` builds if pulling fails."""
    monkeypatch.setenv("LABTOOL_SOURCE", source)
    registries = {"quay.io": {"mirrors": [f"http://127.0.0.1:{mirror.port}"]}}
    planned = lab(cni="cilium", registries=registries)
    (finding,) = image_access.check(planned)
    builds = source != "release"
    assert bool(mirror.requests) is (source != "build")
    assert finding.level is (Level.OK if builds else Level.FAIL)
    assert ("2 cilium images: built from" if builds else "the cache has no copy") in finding.what
    assert image_access.should_build(planned) is builds
    mirror.repositories = {"cilium/cilium", "cilium/operator-generic"}
    assert image_access.should_build(planned) is (source == "build")
