"""Collects the files that a rebuild of a node needs. They leave it only encrypted, with age.

It writes nothing, and runs on Python 3.8.
"""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

from labtool.node_scripts.helpers import command_output

_MAX_FILE_BYTES = 4 << 20
# A static pod can run a program of the host, such as a KMS plugin.
_MAX_PROGRAM_BYTES = 256 << 20
_MAX_FILES = 2000


def select(trees: list[str], files: list[str], omitted: list[str]) -> dict[str, Any]:
    """Return the paths to back up, those that are too large or empty, and the kubelet's version.

    Of `files`, only regular files count. Nothing in a tree counts that starts with `omitted`.
    """
    os.environ["PATH"] += ":/usr/local/bin:/opt/bin"
    found = [path for path in map(Path, files) if path.is_file()]
    too_large = []
    for tree in trees:
        content = list(islice(_walk(Path(tree), tuple(omitted)), _MAX_FILES))
        if len(content) < _MAX_FILES:
            found += content
        else:
            too_large.append(tree)
    found += [path.with_name(path.resolve().name) for path in found if _is_sibling_link(path)]
    sizes = {str(path): path.stat().st_size for path in found}
    too_large += [path for path, size in sizes.items() if size > _size_limit(path)]
    return {
        "paths": sorted(sizes.keys() - too_large),
        "too_large": too_large,
        "empty": [path for path in sizes if not sizes[path]],
        "kubelet": command_output("kubelet", "--version").strip().rpartition(" ")[2],
        "age": shutil.which("age"),
    }


def _size_limit(path: str) -> int:
    return _MAX_PROGRAM_BYTES if os.access(path, os.X_OK) else _MAX_FILE_BYTES


def _walk(path: Path, omitted: tuple[str, ...]) -> Iterator[Path]:
    if str(path).startswith(omitted) or not (path.is_file() or path.is_dir()):
        return
    yield path
    for child in sorted(path.iterdir()) if path.is_dir() else ():
        yield from _walk(child, omitted)


def _is_sibling_link(path: Path) -> bool:
    """Return whether a path is a link to a file beside it, as the kubelet's certificate must be."""
    return path.is_symlink() and path.is_file() and path.resolve().parent == path.parent.resolve()


def send(paths: list[str], empty: list[str], age: str, recipients: list[str]) -> None:
    """Write an encrypted tar file to the standard output, instead of a JSON result.

    Other links are replaced by their targets. The paths in `empty` are stored without content.
    One that ends with a slash counts only if it is a directory.
    """
    argv = [age, "--encrypt", *(f"--recipient={key}" for key in recipients)]
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        for path in map(Path, paths):
            _add(tar, path)
        for name in empty:
            if name.rstrip("/") not in paths and os.access(name, os.F_OK):
                entry = tar.gettarinfo(name)
                entry.size = 0
                tar.addfile(entry)
    sys.exit(subprocess.run(argv, input=archive.getvalue(), check=False).returncode)


def _add(tar: tarfile.TarFile, path: Path) -> None:
    if not _is_sibling_link(path):
        tar.add(path, recursive=False)
        return
    link = tar.gettarinfo(str(path))
    link.type, link.size, link.linkname = tarfile.SYMTYPE, 0, path.resolve().name
    tar.addfile(link)
