"""Tests exporting an image from a real Docker daemon by name or ID."""

from __future__ import annotations

import io
import tarfile
import uuid
from collections.abc import Iterator

import pytest

from labtool.errors import UsageError
from labtool.operations import image_load
from labtool.provision.artifacts.container_images import archives
from labtool.provision.host import engine
from labtool.provision.host.engine import PingResult

pytestmark = pytest.mark.docker


@pytest.fixture(scope="module")
def image() -> Iterator[tuple[str, str]]:
    """Create an empty image with two tags, and yield its repository and ID."""
    if engine.ping()[0] is not PingResult.READY:
        pytest.skip("the Docker daemon is not running")
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        tar.addfile(tarfile.TarInfo(uuid.uuid4().hex))
    api, name = engine.client().api, f"labtool/test-{uuid.uuid4().hex[:8]}"
    api.import_image_from_data(buffer.getvalue(), name, "1")
    api.tag(f"{name}:1", name, "latest")
    image_id = api.inspect_image(f"{name}:1")["Id"]
    yield name, image_id
    api.remove_image(image_id, force=True)


def names(source: str) -> set[str]:
    """Return the names that the image would have on a node."""
    with image_load.archive(source) as file:
        return {name for archived in archives.list_images(file) for name in archived.names}


def test_image_export_keeps_requested_name_or_all_names_for_id(image: tuple[str, str]) -> None:
    name, image_id = image
    both = {f"{name}:1", f"{name}:latest"}
    assert names(f"{name}:1") == {f"{name}:1"}
    assert names(name) == {f"{name}:latest"}
    assert names(image_id) == names(image_id.removeprefix("sha256:")[:12]) == both
    api = engine.client().api
    for tag in both:
        api.tag(image_id, f"{name}-kept")  # keeps the image while its other tags are removed
        api.remove_image(tag)
    api.tag(image_id, name, "1")
    api.remove_image(f"{name}-kept")
    assert names(image_id) == {f"{name}:1"}


def test_image_export_rejects_unknown_tag(image: tuple[str, str]) -> None:
    with pytest.raises(UsageError, match="neither a file nor an image"):
        names(f"{image[0]}:none")
