"""Builds the installable collection.

Roles, templates and playbooks are top-level directories, and ansible-galaxy does not follow
symlinks out of a collection, so the build works on a temporary copy.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

import yaml

from labtool import __version__, paths, process

_IGNORED = shutil.ignore_patterns("__pycache__", "*.key", "*.pem")


def build(output: Path) -> Path:
    """Write the collection archive to a directory and return its path."""
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch, "node")
        source = paths.collections_path() / "ansible_collections/labtool/node"
        shutil.copytree(source, root, ignore=_IGNORED)
        for name in ("roles", "templates", "playbooks"):
            shutil.copytree(paths.asset(name), root / name, ignore=_IGNORED)
        galaxy = yaml.safe_load((root / "galaxy.yml").read_bytes()) | {"version": __version__}
        (root / "galaxy.yml").write_text(yaml.safe_dump(galaxy), encoding="utf-8")
        (root / "requirements.txt").write_text(f"labtool=={__version__}\n", encoding="utf-8")
        argv = [sys.executable, "-m", "ansible", "galaxy", "collection", "build", "--force"]
        env = process.clean_environment({"ANSIBLE_HOME": scratch})
        process.run([*argv, f"--output-path={output}"], env=env, cwd=root)
    return output / f"labtool-node-{__version__}.tar.gz"
