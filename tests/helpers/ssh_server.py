"""A real sshd that needs no root, and listens on no port."""

from __future__ import annotations

import shlex
import shutil
import subprocess
from pathlib import Path


def _sshd(directory: Path) -> list[str]:
    """Return the host's sshd, or unpack one: installing the package would start a service."""
    if installed := shutil.which("sshd", path="/usr/sbin:/usr/bin"):
        return [installed]
    if not (directory / "usr/sbin/sshd").exists():
        download = "apt-get -qq download openssh-server libwrap0"
        script = f"{download} || {{ apt-get -qq update; {download}; }}"
        script += '; for file in *.deb; do dpkg-deb -x "$file" .; done'
        subprocess.run(["sh", "-ec", script], cwd=directory, check=True, capture_output=True)
    libraries = next(directory.glob("**/libwrap.so.0")).parent
    return ["env", f"LD_LIBRARY_PATH={libraries}", str(directory / "usr/sbin/sshd")]


def new_key(path: Path) -> Path:
    """Generate a key pair, and return its private key."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path


def create(directory: Path, client_key: Path, environment: dict[str, str]) -> Path:
    """Return a script that serves one connection on its standard streams."""
    settings = {
        "HostKey": new_key(directory / "host_key"),
        "AuthorizedKeysFile": shutil.copy(f"{client_key}.pub", directory / "authorized_keys"),
        "StrictModes": "no",
        "Subsystem": "sftp internal-sftp",
        "SetEnv": " ".join(f'"{name}={value}"' for name, value in environment.items()),
    }
    config, script = directory / "sshd_config", directory / "sshd"
    config.write_text("".join(f"{name} {value}\n" for name, value in settings.items()))
    argv = [*_sshd(client_key.parent), "-i", "-f", str(config), "-E", f"{directory}/sshd.log"]
    script.write_text(f"#!/bin/sh\nexec {shlex.join(argv)}\n")
    script.chmod(0o755)
    return script
