"""Extracts binaries from a download: a bare binary, an archive or an image layer."""

from __future__ import annotations

import shutil
import tarfile
from collections.abc import Mapping
from pathlib import Path

from labtool.errors import ArtifactError
from labtool.provision.artifacts.node.debian import normalize_path


def extract(file: Path, wanted: Mapping[str, str], directory: Path) -> set[str]:
    """Extract binaries from a file.

    Args:
        file: the downloaded file, which is left in place.
        wanted: each binary's path in the archive, by name. The path is empty if the file is the
            binary.
        directory: the directory to write the binaries to.

    Returns:
        The names of the binaries that the file contained.
    """
    for name, path in wanted.items():
        if not path:
            (directory / name).hardlink_to(file)
            (directory / name).chmod(0o755)
            return {name}
    names = {path: name for name, path in wanted.items()}
    extracted: set[str] = set()
    try:
        with tarfile.open(file, "r|*") as tar:
            for member in tar:
                binary = names.get(normalize_path(member.name))
                content = tar.extractfile(member) if binary and member.isreg() else None
                if not binary or not content:
                    continue
                with (directory / binary).open("wb") as target:
                    shutil.copyfileobj(content, target, 1 << 20)
                (directory / binary).chmod(0o755)
                extracted.add(binary)
                if len(extracted) == len(wanted):
                    break
    except tarfile.TarError as error:
        raise ArtifactError(f"{file.name} has an unsupported archive format: {error}") from error
    return extracted
