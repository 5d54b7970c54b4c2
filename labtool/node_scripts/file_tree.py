"""Records a node's files and mounts, finds what has changed, and restores it, for a quick reset.

Only the kernel can set a file's ctime, so a file whose ctime is the same has not changed.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import re
import stat
from collections.abc import Callable, Collection, Iterable
from typing import IO, Any, NamedTuple

from labtool.node_scripts.helpers import read_text

# Each file's ctime, mtime, description and offset in the content file, by path.
Manifest = dict[str, tuple[int, int, Any, int]]
Scan = dict[str, os.stat_result]

# The contents of the node image's programs and of large files are not copied.
_NOT_COPIED = re.compile(r"/usr/(?!local/(?!bin/))|/opt/(labtool|cni)/|/var/(log|lib/containerd)/")
_MAX_FILE_BYTES = 32 << 20
_MAX_TOTAL_BYTES = 256 << 20
# What describes the content of a file that was not copied, and of a log.
_UNKNOWN, _LOG = "ctime ", "log"
# The host's security modules assign these. A node may not change them, and a save must not carry
# them to another container.
HOST_XATTRS = ("security.selinux", "security.SMACK64", "security.ima", "security.evm")
# ioctl_iflags(2), for 64-bit systems.
_GET_FLAGS, _SET_FLAGS, _IMMUTABLE_OR_APPEND = 0x80086601, 0x40086602, 0x30


class IrreversibleError(Exception):
    """A change that only a full load can revert. The message completes "on NODE, ..."."""


class Mount(NamedTuple):
    """A line of /proc/PID/mountinfo. `root` is the mounted directory within its file system."""

    id: str
    device: str
    root: str
    point: str
    options: str
    type: str
    upper: str


class _Description(NamedTuple):
    """A file's compared attributes. A manifest has a plain tuple, which `marshal` can store."""

    mode: int
    owner: int
    group: int
    size: int  # or a device number
    content: str  # a digest, a link's target, `_LOG`, or `_UNKNOWN` and the ctime
    xattrs: dict[str, bytes]
    links: int


class Changes(NamedTuple):
    """The paths that differ from a manifest. A `touched` one may have been changed back."""

    added: list[str]
    missing: list[str]
    touched: list[str]

    def select(self, is_wanted: Callable[[str], object]) -> Changes:
        """Return only some of the paths."""
        return Changes(*([*filter(is_wanted, paths)] for paths in self))


def read_mounts(pid: str = "self") -> list[Mount]:
    """Return a process's mounts, with the topmost one of each mount point last."""
    mounts = []
    for line in read_text(f"/proc/{pid}/mountinfo").splitlines():
        own, _, file_system = line.partition(" - ")
        number, _, device, root, point, options = own.split()[:6]
        point = re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), point)
        upper = "".join(re.findall(r"upperdir=([^,]+)", file_system))
        mounts.append(Mount(number, device, root, point, options, file_system.split()[0], upper))
    return mounts


def is_within(path: str, directories: Iterable[str]) -> bool:
    """Return whether a path is one of the directories, or is below one."""
    return any(f"{path}/".startswith(f"{directory.rstrip('/')}/") for directory in directories)


def scan(skipped: Collection[str], volatile: re.Pattern[str], root: str = "/") -> Scan:
    """Return the status of every file, except within the skipped and the volatile paths."""
    files, pending = {root: os.lstat(root)}, [root]
    while pending:
        directory = pending.pop()
        has_volatile = not directory.startswith(("/usr", "/opt", "/etc"))
        try:
            with os.scandir(directory) as listing:
                entries = list(listing)
        except (FileNotFoundError, NotADirectoryError):
            continue
        for entry in entries:
            if entry.path in skipped or (has_volatile and volatile.fullmatch(entry.path)):
                continue
            try:
                files[entry.path] = entry.stat(follow_symlinks=False)
            except FileNotFoundError:
                continue
            if entry.is_dir(follow_symlinks=False):
                pending.append(entry.path)
    return files


def record(files: Scan, contents: IO[bytes]) -> Manifest:
    """Describe the files, and append the contents of those that can be restored."""
    manifest: Manifest = {}
    for path, status in files.items():
        offset, data = contents.tell(), None
        fits = status.st_size <= min(_MAX_FILE_BYTES, _MAX_TOTAL_BYTES - offset)
        with contextlib.suppress(FileNotFoundError):
            if stat.S_ISREG(status.st_mode) and fits and not _NOT_COPIED.match(path):
                contents.write(data := _read(path))
            description = _describe(path, status, data)
            manifest[path] = (status.st_ctime_ns, status.st_mtime_ns, description, offset)
    return manifest


def compare(manifest: Manifest, files: Scan) -> Changes:
    """Return what has changed since the manifest was recorded, with parents before children."""
    touched = [p for p, s in files.items() if p in manifest and manifest[p][0] != s.st_ctime_ns]
    added, missing = files.keys() - manifest.keys(), manifest.keys() - files.keys()
    return Changes(sorted(added), sorted(missing), sorted(touched))


def is_unchanged(manifest: Manifest, path: str, status: os.stat_result) -> bool:
    """Return whether a touched file has its recorded type, owner, permissions and content."""
    recorded = _recorded(manifest, path)
    try:
        has_same_size = stat.S_ISREG(status.st_mode) and status.st_size == recorded.size
        data = _read(path) if has_same_size and not recorded.content.startswith(_UNKNOWN) else None
        return _describe(path, status, data) == recorded
    except FileNotFoundError:
        return False


def restore(manifest: Manifest, files: Scan, changes: Changes, contents: IO[bytes]) -> None:
    """Revert the changes. Files are deleted one by one, so only scanned ones can be affected.

    Raises:
        IrreversibleError: the content of a changed file was not copied.
    """
    for path in (*changes.added, *changes.touched):
        _make_mutable(path, files[path])
    # A regular file is always replaced, because its inode has more attributes than are recorded.
    changed = [
        path
        for path in changes.touched
        if stat.S_ISREG(files[path].st_mode) or not is_unchanged(manifest, path, files[path])
    ]
    retyped = [
        path
        for path in changed
        if stat.S_IFMT(files[path].st_mode) != stat.S_IFMT(_recorded(manifest, path).mode)
    ]
    for path in sorted([*changes.added, *retyped], reverse=True):
        # A directory stays if it has volatile files, and the final comparison reports it.
        with contextlib.suppress(OSError):
            (os.rmdir if stat.S_ISDIR(files[path].st_mode) else os.unlink)(path)
    for path in sorted([*changes.missing, *changed]):
        _create(path, manifest[path], contents)
    for path in (*changes.missing, *changes.touched):
        _, mtime, _, _ = manifest[path]
        with contextlib.suppress(OSError):
            os.utime(path, ns=(mtime, mtime), follow_symlinks=False)


def _recorded(manifest: Manifest, path: str) -> _Description:
    _, _, description, _ = manifest[path]
    return _Description(*description)


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read()


def _describe(path: str, status: os.stat_result, data: bytes | None) -> tuple[Any, ...]:
    """Return the fields of a file's `_Description`."""
    size, content = status.st_rdev, ""
    if stat.S_ISLNK(status.st_mode):
        content = os.readlink(path)
    elif stat.S_ISREG(status.st_mode) and path.startswith("/var/log/"):
        content = _LOG
    elif data is not None:
        size, content = len(data), hashlib.sha256(data).hexdigest()
    elif stat.S_ISREG(status.st_mode):
        size, content = status.st_size, f"{_UNKNOWN}{status.st_ctime_ns}"
    links = 0 if stat.S_ISDIR(status.st_mode) else status.st_nlink
    return status.st_mode, status.st_uid, status.st_gid, size, content, _xattrs(path), links


def _xattrs(path: str) -> dict[str, bytes]:
    try:
        names = sorted({*os.listxattr(path, follow_symlinks=False)} - {*HOST_XATTRS})
        return {name: os.getxattr(path, name, follow_symlinks=False) for name in names}
    except OSError:  # the file system has none
        return {}


def _make_mutable(path: str, status: os.stat_result) -> None:
    """Clear the flags that `chattr +i` and `chattr +a` set. A save does not keep them either."""
    if stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            handle = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
            stack.callback(os.close, handle)
            flags = int.from_bytes(fcntl.ioctl(handle, _GET_FLAGS, bytes(4)), "little")
            if flags & _IMMUTABLE_OR_APPEND:
                cleared = flags & ~_IMMUTABLE_OR_APPEND
                fcntl.ioctl(handle, _SET_FLAGS, cleared.to_bytes(4, "little"))


def _create(path: str, entry: tuple[int, int, Any, int], contents: IO[bytes]) -> None:
    _, _, (mode, owner, group, size, content, xattrs, _), offset = entry
    if stat.S_ISSOCK(mode):
        return  # only its server can create it
    if stat.S_ISREG(mode) and content == _LOG:
        open(path, "ab").close()
    elif stat.S_ISREG(mode):
        contents.seek(offset)
        data = b"" if content.startswith(_UNKNOWN) else contents.read(size)
        if hashlib.sha256(data).hexdigest() != content:
            raise IrreversibleError(f"{path} has changed, and only the save has its content")
        _unlink(path)
        with open(path, "wb") as file:
            os.fchmod(file.fileno(), 0o600)
            file.write(data)
    elif stat.S_ISDIR(mode):
        if os.path.islink(path) or not os.path.isdir(path):
            os.mkdir(path, 0o700)
    else:
        _unlink(path)
        os.symlink(content, path) if stat.S_ISLNK(mode) else os.mknod(path, mode, size)
    os.lchown(path, owner, group)
    for name in _xattrs(path).keys() - xattrs.keys():
        os.removexattr(path, name, follow_symlinks=False)
    for name, value in xattrs.items():
        os.setxattr(path, name, value, follow_symlinks=False)
    if not stat.S_ISLNK(mode):
        os.chmod(path, stat.S_IMODE(mode))


def _unlink(path: str) -> None:
    """Delete a file, unless it is a mount point such as /etc/hosts, which is rewritten in place."""
    try:
        os.unlink(path)
    except OSError as error:
        if error.errno not in {errno.ENOENT, errno.EBUSY}:
            raise
