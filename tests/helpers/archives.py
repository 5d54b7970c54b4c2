"""Writes the image archives that tests import."""

import io
import json
import tarfile
from pathlib import Path
from typing import Any


def tar_of(path: Path, files: dict[str, Any]) -> Path:
    """Write a tar archive of JSON files."""
    with tarfile.open(path, "w") as tar:
        for name, content in files.items():
            data = json.dumps(content).encode()
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    return path
