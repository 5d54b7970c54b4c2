"""Text files of the user's: read as any editor saved them, and replaced without a trace of it."""

from __future__ import annotations

import codecs
import os
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

# What YAML's and Ansible's readers know by its byte-order mark (YAML 1.2, 5.2).
_ENCODINGS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}


@dataclass(frozen=True, slots=True)
class TextFile:
    """What a file says, and how it was saved."""

    text: str = ""
    mark: bytes = b""

    @classmethod
    def decode(cls, data: bytes) -> TextFile:
        """Read a file's bytes.

        Raises:
            ValueError: they are no Unicode text; says what they look like, and where.
        """
        mark = next((mark for mark in _ENCODINGS if data.startswith(mark)), b"")
        body = data[len(mark) :]
        try:
            text = body.decode(_ENCODINGS.get(mark, "utf-8"))
        except UnicodeDecodeError as error:
            line = body.count(b"\n", 0, error.start) + 1
            raise ValueError(f"line {line} is not valid UTF-8; save the file as UTF-8") from error
        if "\0" in text:
            raise ValueError(
                "the file contains null characters and may be UTF-16; save it as UTF-8"
            )
        return cls(text, mark)

    def encode(self, text: str) -> bytes:
        """Another text, saved in the same way."""
        return self.mark + text.encode(_ENCODINGS.get(self.mark, "utf-8"))


def replace(place: Path, content: bytes) -> None:
    """Write a new file beside the old one and rename it over; a symlink stays one.

    Only its owner can read it, who stays the same.
    """
    real = place.resolve()
    handle, name = tempfile.mkstemp(prefix=f".{real.name}-", dir=real.parent)
    new = Path(name)
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        new.chmod(0o600)
        if real.exists():
            before = real.stat()
            with suppress(PermissionError):
                os.chown(new, before.st_uid, before.st_gid)
        new.replace(real)
    finally:
        new.unlink(missing_ok=True)
