# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""A long-running process in a container that runs Ansible modules, each in a forked child.

sessions.py starts it, which saves starting Python for every task. A request on standard input is
the length of a module followed by its source. A response on standard output is the exit code, the
lengths of stdout and stderr, and then both streams. Each number takes eight bytes.
"""

from __future__ import annotations

# Import the modules' dependencies once, instead of in each forked process.
import base64  # noqa: F401
import contextlib
import hashlib
import json  # noqa: F401
import marshal
import os
import subprocess  # noqa: F401
import sys
import time  # noqa: F401
import typing
import zipimport
import zlib  # noqa: F401
from pathlib import Path


def memory_file(name: str) -> int:
    """Open a private file in memory. A Python built for an old glibc has no `memfd_create`."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    return os.open("/dev/shm", os.O_TMPFILE | os.O_RDWR, 0o600)  # noqa: S108 - it has no name


def cache_bytecode() -> None:
    """Compile Ansible's module_utils once per session instead of twice per task.

    They arrive as source in a zip file, for which Python has no bytecode cache. This replaces
    zipimport's compiler. A child's memory ends with its task, so it appends what it compiles to a
    shared file, which each later child reads once.
    """
    compile_source = getattr(zipimport, "_compile_source", None)
    if compile_source is None:
        return
    shared = Path(f"/proc/self/fd/{memory_file('bytecode')}")
    cache: dict[bytes, bytes] = {}

    def cached(path: str, source: bytes, *more: object) -> typing.Any:
        if not cache:
            with shared.open("rb") as file, contextlib.suppress(EOFError):
                while True:
                    cache.update(marshal.load(file))  # noqa: S302 - written below
        key = hashlib.sha256(source).digest()
        if key not in cache:
            cache[key] = marshal.dumps(compile_source(path, source, *more))
            with shared.open("ab") as file:
                marshal.dump({key: cache[key]}, file)
        return marshal.loads(cache[key])  # noqa: S302 - as above

    vars(zipimport)["_compile_source"] = cached


def serve() -> bytes:
    """Serve requests until standard input closes.

    Returns:
        In each forked process, the source to run. In the server process, nothing.
    """
    requests, responses = sys.stdin.buffer, sys.stdout.buffer
    while size := int.from_bytes(requests.read(8), "big"):
        source = requests.read(size)
        files = [os.open(os.devnull, os.O_RDONLY), memory_file("out"), memory_file("err")]
        child = os.fork()
        if not child:
            for number, file in enumerate(files):
                os.dup2(file, number)
            return source
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        outputs = [Path(f"/proc/self/fd/{file}").read_bytes() for file in files[1:]]
        for file in files:
            os.close(file)
        for number in (code % 256, *map(len, outputs)):
            responses.write(number.to_bytes(8, "big"))
        responses.writelines(outputs)
        responses.flush()
    return b""


if __name__ == "__main__":
    cache_bytecode()
    # serve() returns a module's source in each forked child, which then runs it.
    exec(compile(serve(), "<stdin>", "exec", dont_inherit=True))  # noqa: S102
