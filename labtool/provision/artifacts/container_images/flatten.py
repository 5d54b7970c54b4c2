"""Flattens the layers of an image into one.

An upper layer records deletions as whiteout files, which become device nodes when unpacked. They
cannot be stored in the node image: it is a layer too, so Docker would interpret them.
Source: https://github.com/opencontainers/image-spec/blob/main/layer.md (whiteouts).
"""

from __future__ import annotations

import tarfile
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import IO

from labtool.errors import ArtifactError
from labtool.provision.artifacts.node.debian import normalize_path

_WHITEOUT_PREFIX, _OPAQUE_WHITEOUT = ".wh.", ".wh..wh..opq"
_ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"


def merge(layers: Sequence[Path], target: Path) -> None:
    """Write the merged file system of the layers as one uncompressed tar.

    Args:
        layers: tar archives, optionally compressed, base layer first.
        target: the file to write.

    Raises:
        ArtifactError: a layer uses an unsupported compression format.
    """
    owners = _layer_by_path(layers)
    with tarfile.open(target, "w", format=tarfile.PAX_FORMAT) as tar:
        for number, layer in enumerate(layers):
            visible = {path for path, owner in owners.items() if owner == number}
            with _open_layer(layer) as source:
                for info in source:
                    if normalize_path(info.name) in visible:
                        _copy_member(source, info, visible, tar)


def _open_layer(layer: Path) -> tarfile.TarFile:
    with layer.open("rb") as file:
        if file.read(4) == _ZSTD_MAGIC:
            raise ArtifactError(
                "an image layer is compressed with zstd, which is not supported",
                next_step="docker load -i FILE; docker save -o OTHER NAME; then use OTHER",
            )
    return tarfile.open(layer)


def _layer_by_path(layers: Sequence[Path]) -> dict[str, int]:
    """Map each path of the merged image to the index of the layer that provides it."""
    owners: dict[str, int] = {}
    for number, layer in enumerate(layers):
        with _open_layer(layer) as tar:
            is_dir = {normalize_path(info.name): info.isdir() for info in tar}
        whiteouts = {
            path for path in is_dir if PurePosixPath(path).name.startswith(_WHITEOUT_PREFIX)
        }
        files = {path for path in is_dir if not is_dir[path]}
        owners = _without_hidden(owners, whiteouts, files)
        owners |= dict.fromkeys(is_dir.keys() - whiteouts, number)
    return owners


def _without_hidden(lower: dict[str, int], whiteouts: set[str], files: set[str]) -> dict[str, int]:
    """Return the entries of the lower layers that remain below a layer's whiteouts and files.

    `usr/.wh.share` deletes `usr/share` with its content, and so does a file named `usr/share`.
    The opaque whiteout `usr/.wh..wh..opq` empties `usr`, but keeps the directory.
    """
    directories = {str(parent) for path in lower for parent in PurePosixPath(path).parents}
    deleted = files & directories
    emptied = []
    for whiteout in whiteouts:
        if _OPAQUE_WHITEOUT in whiteout:
            emptied.append(whiteout.removesuffix(_OPAQUE_WHITEOUT))  # `usr/`, or "" at the root
        if not whiteout.endswith(_OPAQUE_WHITEOUT):
            deleted.add(_whiteout_target(whiteout))
    hidden_prefixes = (*emptied, *(f"{path}/" for path in deleted))
    return {
        path: layer
        for path, layer in lower.items()
        if path not in deleted and not path.startswith(hidden_prefixes)
    }


def _whiteout_target(whiteout: str) -> str:
    """Return the path that a whiteout deletes: `usr/share` for `usr/.wh.share`."""
    directory, _, name = whiteout.rpartition("/")
    return f"{directory}/{name.removeprefix(_WHITEOUT_PREFIX)}".lstrip("/")


def _copy_member(
    source: tarfile.TarFile, info: tarfile.TarInfo, visible: set[str], target: tarfile.TarFile
) -> None:
    content: IO[bytes] | None = None
    if info.islnk() and normalize_path(info.linkname) not in visible:
        # An upper layer replaced the link's target, so store the content instead.
        content = source.extractfile(info)
        info.type, info.linkname = tarfile.REGTYPE, ""
        info.size = content.seek(0, 2) if content else 0
        if content:
            content.seek(0)
    elif info.isreg():
        content = source.extractfile(info)
    # These PAX headers would override the fields of `info` when it is written.
    stale = {"path", "linkpath", "size"}
    info.pax_headers = {key: text for key, text in info.pax_headers.items() if key not in stale}
    target.addfile(info, content)
