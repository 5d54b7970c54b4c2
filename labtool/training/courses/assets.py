"""Expands the `details.assets` of index.json into single files, and reads them.

For example, `{"host01": [{"file": "*.yaml", "target": "~/app"}]}` copies the scenario's
assets/pod.yaml to /root/app/pod.yaml on the first node.
"""

from __future__ import annotations

import os
import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath

from labtool.training.courses import files
from labtool.training.courses.files import Fields
from labtool.training.courses.model import INDEX, Asset, CourseError

MAX_FILES = 5000
MAX_BYTES = 100 << 20
_MAX_ENTRIES = 500
_MAX_DEPTH = 40
_HOME = "/root"
_HOSTS = {"host01": 0, "controlplane": 0, "master": 0, "client": 0, "host02": 1, "node01": 1}
_WILDCARD = re.compile(r"[*?]")
_TAB_OR_LINE_BREAK = re.compile(r"[\t\n\u2028\u2029]")
_MODE = re.compile(r"[0-7]{3,4}|[ugoa]*[-+=][rwxXst]*(,[ugoa]*[-+=][rwxXst]*)*")


def expand(root: Path, section: Fields) -> tuple[list[Asset], list[str]]:
    """Return the files to copy, and a warning for each entry that copies nothing.

    Raises:
        CourseError: an entry is invalid, or its files are missing, too large or outside `root`.
    """
    assets: list[Asset] = []
    warnings: list[str] = []
    size = 0
    for host in section.values:
        if host not in _HOSTS:
            warnings.append(section.error(host, "unknown host; its assets are not copied").what)
            continue
        for entry in section.children(host, _MAX_ENTRIES):
            matched = _expand_entry(root, entry, _HOSTS[host])
            if not matched:
                warnings.append(entry.error("file", f"{entry.text('file')!r} matches no file").what)
            assets += matched
            size += sum((root / asset.file).stat().st_size for asset in matched)
            if len(assets) > MAX_FILES or size > MAX_BYTES:
                raise _too_large(root)
    return assets, warnings


def read(root: Path, asset: Asset) -> bytes:
    """Return an asset's contents. A shell script gets Unix line endings, so that it can run."""
    data = files.read_bytes(files.existing_file(root, asset.file, root / INDEX), MAX_BYTES)
    with suppress(ValueError):  # not text
        text = files.decode(data)
        if text.startswith("#!") or asset.file.endswith(".sh"):
            return text.encode()
    return data


def _too_large(root: Path) -> CourseError:
    limits = f"{MAX_FILES} files or {MAX_BYTES >> 20} MiB"
    return CourseError(root / INDEX, f"the assets exceed the limit of {limits}")


def _expand_entry(root: Path, entry: Fields, host: int) -> list[Asset]:
    pattern, mode = entry.text("file"), entry.text("chmod")
    if not pattern:
        raise entry.error("file", "missing")
    if mode and not _MODE.fullmatch(mode):
        raise entry.error("chmod", f"invalid mode {mode!r} (examples: +x, 0644)")
    target = _target_directory(entry)
    assets = []
    for source, name in _matches(root, pattern, entry.file):
        real = files.existing_file(root, source, entry.file).relative_to(root)
        assets.append(Asset(real.as_posix(), host, posixpath.join(target, name), mode))
    return assets


def _target_directory(entry: Fields) -> str:
    target = entry.text("target")
    if files.printable(target) != target or _TAB_OR_LINE_BREAK.search(target):
        raise entry.error("target", f"invalid directory {target!r}")
    below_home = re.sub(r"^(~|\$HOME)(/+|$)", "", target)
    return "/" + posixpath.normpath(posixpath.join(_HOME, below_home)).lstrip("/")


def _matches(root: Path, pattern: str, index: Path) -> Iterator[tuple[str, str]]:
    """Yield each matching file's path below `root`, and its path below the target directory."""
    relative = posixpath.join("assets", pattern)
    path = files.resolve(root, relative, index)
    if _WILDCARD.search(pattern):
        yield from _glob_matches(root, pattern, index)
        return
    # Some authors give the path from the scenario's directory.
    if not os.path.lexists(path) and os.path.lexists(root / pattern):
        relative, path = pattern, files.resolve(root, pattern, index)
    if os.path.isdir(path):  # noqa: PTH112 - Path.is_dir raises if the name is too long
        for parts in _walk(root, relative, index):
            yield posixpath.join(relative, *parts), posixpath.join(path.name, *parts)
        return
    # Authors disagree on whether `dir/file` keeps its directory, so provide both.
    yield relative, posixpath.basename(relative)
    name = posixpath.normpath(pattern)
    is_below_assets = relative != pattern and not name.startswith("..")
    if "/" in name and is_below_assets:
        yield relative, name


def _glob_matches(root: Path, pattern: str, index: Path) -> Iterator[tuple[str, str]]:
    wanted = PurePosixPath(pattern).parts
    for parts in _walk(root, "assets", index):
        if _selects(wanted, parts):
            yield posixpath.join("assets", *parts), posixpath.join(*parts)


def _walk(root: Path, top: str, index: Path) -> Iterator[tuple[str, ...]]:
    """Yield the files below a directory. Links to directories are followed inside `root`."""
    pending: list[tuple[str, ...]] = [()]
    seen = 0
    while pending:
        parts = pending.pop()
        relative = posixpath.join(top, *parts)
        if not os.path.isdir(root / relative):  # noqa: PTH112 - as above
            if parts:
                yield parts
            continue
        directory = files.resolve(root, relative, index)
        try:
            names = sorted((child.name for child in directory.iterdir()), reverse=True)
        except OSError as error:
            raise CourseError(directory, f"cannot read the directory: {error.strerror}") from error
        seen += len(names)
        if seen > 2 * MAX_FILES or len(parts) > _MAX_DEPTH:
            raise _too_large(root)
        pending += [(*parts, name) for name in names]


def _selects(pattern: Sequence[str], parts: Sequence[str]) -> bool:
    """Return whether a glob matches a file, or a directory that contains it."""
    positions = {0}  # how many parts the pattern can have consumed so far
    for segment in pattern:
        if segment == "**":
            positions = set(range(min(positions), len(parts) + 1))
        else:
            positions = {
                n + 1 for n in positions if n < len(parts) and fnmatchcase(parts[n], segment)
            }
        if not positions:
            return False
    return True
