"""Tests loading an image archive into the nodes that lack it."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from labtool import cli
from labtool.cli.commands import _labs
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations import image_load
from labtool.process import ExecResult
from labtool.provision import providers
from labtool.provision.artifacts.container_images import imported_images
from tests.helpers.archives import tar_of
from tests.helpers.plans import plan

ID = "a" * 64


class Provider:
    """A fake provider whose nodes have the given images, as names by ID."""

    def __init__(self, images: dict[str, list[str]], code: int = 0) -> None:
        self.result = ExecResult(
            code, json.dumps({"images": [{"id": i, "repoTags": n} for i, n in images.items()]})
        )

    def execute(self, topology: Topology, node: Node, argv: list[str]) -> ExecResult:
        """Return the output of `crictl images`."""
        del topology, node, argv
        return self.result

    def argv(self, topology: Topology, node: Node, argv: list[str]) -> list[str]:
        """Return the `docker exec` command line."""
        del topology
        return ["docker", "exec", "-i", node.machine, *argv]


def lab() -> Topology:
    """Return a lab with one control-plane node and one worker."""
    return plan("1-master-1-worker")


@pytest.mark.parametrize(
    ("present", "code", "loaded"),
    [
        ({f"sha256:{ID}": ["docker.io/my/app:1"]}, 0, []),
        ({f"sha256:{ID}": ["docker.io/my/app:0"]}, 0, ["m1", "w1"]),
        ({ID: ["docker.io/my/app:1"]}, 0, []),  # as CRI-O lists it
        ({}, 0, ["m1", "w1"]),
        ({f"sha256:{ID}": ["docker.io/my/app:1"]}, 1, ["m1", "w1"]),
    ],
)
def test_image_is_loaded_only_into_nodes_that_lack_it(
    present: dict[str, list[str]],
    code: int,
    loaded: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Digest and name must both match. A node whose images cannot be listed gets it again."""
    manifest = [{"Config": f"{ID}.json", "RepoTags": ["my/app:1"]}]
    file = tar_of(tmp_path / "a.tar", {"manifest.json": manifest})
    monkeypatch.setenv("PATH", str(tmp_path))
    (tmp_path / "docker").write_text("#!/bin/sh\nexit 0\n")
    (tmp_path / "docker").chmod(0o755)
    provider = cast("providers.Provider", Provider(present, code))
    assert image_load.load(lab(), provider, file, lambda _: None) == loaded
    (tmp_path / "docker").write_text("#!/bin/sh\necho no space left >&2\nexit 1\n")
    if loaded:
        with pytest.raises(LabtoolError, match="failed to import the images on m1") as caught:
            image_load.load(lab(), provider, file, lambda _: None)
        assert caught.value.cause == "no space left"


@pytest.mark.parametrize(
    ("name", "preloaded", "suggestion"),
    [
        ("my/app:latest", [], "docker tag my/app:latest my/app:1 && labtool image load my/app:1"),
        ("docker.io/library/app:latest", [], "docker tag app:latest app:1"),
        ("localhost:5000/app", [], "docker tag localhost:5000/app:latest localhost:5000/app:1"),
        ("my/app:1", [], ""),
        ("my/app:not-latest", [], ""),
        ("my/app:latest", ["my/app"], ""),
    ],
)
def test_image_load_warns_if_pods_would_pull_the_image(  # noqa: PLR0913, PLR0917
    name: str,
    preloaded: list[str],
    suggestion: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    manifest = [{"Config": f"{ID}.json", "RepoTags": [name]}]
    file = tar_of(tmp_path / "a.tar", {"manifest.json": manifest})
    topology = plan("1-node", images=preloaded)
    monkeypatch.setattr(_labs, "split_lab", lambda *_: (topology, None, ()))
    monkeypatch.setattr(image_load, "load", lambda *_: ["m1"])
    assert cli.run(["--quiet", "image", "load", str(file)]) == 0
    stderr = capsys.readouterr().err
    assert ("imagePullPolicy: IfNotPresent" in stderr) is bool(suggestion)
    assert suggestion in stderr


def test_artifacts_add_warns_about_the_latest_tag(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    image = SimpleNamespace(names=("docker.io/my/app:latest",), digest=ID)
    monkeypatch.setattr(imported_images, "add", lambda *_: [image])
    assert cli.run(["artifacts", "add", __file__]) == 0
    assert "my/app:latest default to imagePullPolicy: Always" in capsys.readouterr().err


def test_image_load_rejects_mistyped_archive_name_without_docker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A host that manages only SSH labs may have no Docker daemon."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path / 'no-engine'}")
    with (
        pytest.raises(UsageError, match="is neither a file nor an image"),
        image_load.archive("ap.tar"),
    ):
        pass
