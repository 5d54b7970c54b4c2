"""Tests agnhost's TLS key pair."""

from __future__ import annotations

import ssl
from pathlib import Path

from labtool.provision.artifacts.container_images import agnhost_cert


def test_agnhost_key_pair_is_valid_and_deterministic(tmp_path: Path) -> None:
    """The image's digest depends on the key pair."""
    files = agnhost_cert.files()
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="ascii")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "localhost.crt", tmp_path / "localhost.key")
    assert agnhost_cert.files() == files
