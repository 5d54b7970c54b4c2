"""Builds the arm64 node image on an amd64 host, and prints its tag.

Go and gcc cross-compile. The few arm64 programs that the build runs use QEMU's user mode.
Run it in its own process, because it makes labtool believe that the host is arm64.
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
from pathlib import Path

from labtool import paths
from labtool.console import Console
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.provision import artifacts
from labtool.provision.artifacts.binaries import builder, prefetch, toolchain
from labtool.provision.artifacts.node import debian
from tests.helpers.e2e import guest

GCC = "aarch64-linux-gnu-gcc"


def c_environment(directory):
    """Return the variables with which gcc and pkg-config build for arm64."""
    guest.require({GCC: "crossbuild-essential-arm64"})
    package = guest.node_package("libseccomp-dev", "arm64")
    gcc, include = directory / "cross/gcc", directory / "cross/include"
    include.mkdir(parents=True, exist_ok=True)
    for file in (*package.glob("usr/include/seccomp*"), *package.glob("usr/lib/*/libseccomp.a")):
        shutil.copy(file, include)
    gcc.write_text(f'#!/bin/sh\nexec {GCC} -I"{include}" -L"{include}" "$@"\n')
    gcc.chmod(0o755)
    return {"CC": str(gcc), "PATH": f"{gcc.parent}:{os.environ['PATH']}"}


def main():
    guest.require({"qemu-aarch64-static": "qemu-user-static", "arch-test": "arch-test"})
    if not Path("/proc/sys/fs/binfmt_misc/qemu-aarch64").exists():  # the host has no systemd
        guest.require({"update-binfmts": "binfmt-support"})
        subprocess.run(["update-binfmts", "--enable", "qemu-aarch64"], check=True)
    cache = paths.private_dir(paths.cache_dir() / "stock-host/arm64")
    os.environ |= toolchain.environment()
    cross = c_environment(cache) | {"GOARCH": "arm64"}
    os.environ |= {"LABTOOL_CACHE": str(cache), "LABTOOL_SOURCE": "build"}
    native_environment, native_arguments = builder.go_environment, debian.arguments
    builder.go_environment = prefetch.go_environment = lambda part: native_environment(part) | cross
    debian.arguments = lambda *values: ["--architectures=arm64", *native_arguments(*values)]
    platform.machine = lambda: "aarch64"
    print(artifacts.ensure_node_image(RELEASES[DEFAULT], Console()))  # noqa: T201


if __name__ == "__main__":
    main()
