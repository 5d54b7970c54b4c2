"""Downloads xterm.js, the terminal of the web UI, from an npm registry.

Uses only the standard library, because hatch_build.py runs it while the wheel is built.
"""

from __future__ import annotations

import base64
import hashlib
import http.client
import io
import os
import shutil
import ssl
import subprocess
import tarfile
import urllib.request
from pathlib import Path

# The version, its `dist.integrity` in the registry, and the files to keep besides the licence.
PACKAGES = {
    "xterm": (
        "6.0.0",
        "TQwDdQGtwwDt+2cgKDLn0IRaSxYu1tSUjgKarSDkUM0ZNiSRXFpjxEsvc/Zgc5kq5omJ+V0a8/kIM2WD3sMOYg==",
        ("lib/xterm.mjs", "css/xterm.css"),
    ),
    "addon-fit": (
        "0.11.0",
        "jYcgT6xtVYhnhgxh3QgYDnnNMYTcf8ElbxxFzX0IZo+vabQqSPAjC3c1wJrKB5E19VwQei89QCiZZP86DCPF7g==",
        ("lib/addon-fit.mjs",),
    ),
}
_MAX_BYTES = 8 << 20


def _registry() -> str:
    url = os.environ.get("NPM_CONFIG_REGISTRY") or os.environ.get("npm_config_registry")  # noqa: SIM112 - npm reads both
    if not url and shutil.which("npm"):
        command = ["npm", "config", "get", "registry"]
        url = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return (url or "https://registry.npmjs.org").rstrip("/")


def download(directory: Path) -> None:
    """Write the modules, the style sheet and the licences into a directory.

    Raises:
        OSError: a download failed, or has the wrong digest.
    """
    registry, context = _registry(), ssl.create_default_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # see labtool.tls
    for name, (version, digest, files) in PACKAGES.items():
        url = f"{registry}/@xterm/{name}/-/{name}-{version}.tgz"
        try:
            with urllib.request.urlopen(url, timeout=15, context=context) as response:  # noqa: S310 - verified below
                data = response.read(_MAX_BYTES)
        except (ValueError, http.client.HTTPException) as error:
            # Omit the error's text, which can contain a password from the URL.
            raise OSError("invalid npm registry URL or response") from error
        if hashlib.sha512(data).digest() != base64.b64decode(digest):
            raise OSError(f"@xterm/{name} {version} does not match its pinned SHA-512 digest")
        targets = {file: Path(file).name for file in files} | {"LICENSE": f"LICENSE.{name}"}
        with tarfile.open(fileobj=io.BytesIO(data)) as archive:
            for file, target in targets.items():
                if member := archive.extractfile(f"package/{file}"):
                    (directory / target).write_bytes(member.read())
