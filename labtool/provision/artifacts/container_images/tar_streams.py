"""Reads and writes large tar streams.

tarfile's own stream modes copy the data several times, in blocks of 10 KiB. Its file modes do not,
and only need to know the position.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator
from typing import IO, Any

_CHUNK = 1 << 20


def writer(target: IO[bytes], tar_format: int = tarfile.GNU_FORMAT) -> tarfile.TarFile:
    """Return an archive that writes to a stream."""
    stream: Any = _Writable(target)
    return tarfile.TarFile(mode="w", fileobj=stream, format=tar_format, copybufsize=_CHUNK)


def reader(chunks: Iterator[bytes]) -> tarfile.TarFile:
    """Return an archive that reads from chunks. Its members must be read in order."""
    stream: Any = Readable(chunks)
    return tarfile.TarFile(fileobj=stream, copybufsize=_CHUNK)


class _Writable:
    def __init__(self, target: IO[bytes]) -> None:
        self._target = target
        self._position = 0

    def write(self, data: bytes) -> int:
        self._position += len(data)
        return self._target.write(data)

    def tell(self) -> int:
        return self._position


class Readable:
    """A file object over an iterator of chunks, which can only seek forward."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._current = io.BytesIO()
        self._position = 0

    def read(self, size: int = -1) -> bytes:
        """Read `size` bytes, or fewer at the end of the stream."""
        parts = [self._current.read(size)]
        length = len(parts[0])
        while (size < 0 or length < size) and (chunk := next(self._chunks, b"")):
            self._current = io.BytesIO(chunk)
            parts.append(self._current.read(size - length))
            length += len(parts[-1])
        self._position += length
        return b"".join(parts)

    def tell(self) -> int:
        """Return the number of bytes consumed."""
        return self._position

    def seek(self, position: int) -> None:
        """Skip to a position."""
        if position < self._position:
            raise io.UnsupportedOperation("cannot seek backwards in a stream")
        self.read(position - self._position)
