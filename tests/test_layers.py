"""Enforces the layering of labtool's packages: no module imports from a higher layer."""

from __future__ import annotations

import ast
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parent.parent / "labtool"
# Layers from lowest to highest. Each may import only itself and those listed before it.
# docs/architecture.md describes them.
ORDER = (
    "errors",
    "paths",
    "console",
    "process",
    "wait",
    "parallel",
    "node_scripts",
    "spec",
    "kubeconfig",
    "render",
    "host",
    "controller",
    "plan",
    "pki",
    "state",
    "etcd_client",
    "artifacts",
    "drift.merge",
    "drift.objects",
    "ansible",
    "machines",
    "kube",
    "lab_ops",
    "preflight",
    "drift.node_probe",
    "drift.reports",
    "diagnosis",
    "verify",
    "restart",
    "drift.signers",
    "drift.keys",
    "certs",
    "nodes",
    "etcd",
    "upgrade",
    "saves",
    "drift",
    "lifecycle",
    "collections",
    "scenarios",
    "courses",
    "observe",
    "ui",
    "classroom",
    "commands",
    "api",
    "cli",
    "__main__",
)


def modules() -> list[Path]:
    """Return every module in the package, including the Ansible plugins."""
    return sorted(p for p in PACKAGE.rglob("*.py") if "_assets" not in p.parts)


def layer(dotted: str) -> int:
    """Return the layer index of a dotted name below `labtool`.

    Raises:
        ValueError: the name is not in any layer.
    """
    parts = dotted.split(".")
    submodule = ".".join(parts[:2])
    return ORDER.index(submodule if submodule in ORDER else parts[0])


def imports(path: Path) -> Iterator[str]:
    """Yield all labtool names that a module imports, without the `labtool.` prefix."""
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            dotted = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.module:
            dotted = [f"{node.module}.{alias.name}" for alias in node.names]
        else:
            continue
        below = [name.removeprefix("labtool.") for name in dotted if name.startswith("labtool.")]
        yield from (name for name in below if not name.startswith("__"))


def test_import_scanner_finds_imports_and_rejects_unknown_layers() -> None:
    packages = {name.partition(".")[0] for name in imports(PACKAGE / "plan/planning.py")}
    assert {"host", "plan", "spec"} <= packages
    assert layer("etcd_client.client") < layer("artifacts.store") < layer("etcd.backup.snapshot")
    with pytest.raises(ValueError, match="tuple"):
        layer("unknown.module")


@pytest.mark.parametrize("path", modules(), ids=lambda p: str(p.relative_to(PACKAGE)))
def test_module_imports_only_from_lower_layers(path: Path) -> None:
    name = ".".join(path.relative_to(PACKAGE).with_suffix("").parts)
    if name == "__init__":
        assert list(imports(path)) == ["errors.LabtoolError", "api.lab.Lab", "api.lab.Lab"]
        return
    assert [other for other in imports(path) if layer(other) > layer(name)] == []


def test_labtool_source_has_no_relative_imports() -> None:
    """The layering test only recognizes absolute imports."""
    for path in modules():
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            assert not (isinstance(node, ast.ImportFrom) and node.level), path


def test_create_command_does_not_import_the_kubernetes_client() -> None:
    """Importing it takes 0.1 s, which would delay starting the nodes."""
    script = "import sys, labtool.commands.create; sys.exit('lightkube' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0


def test_the_pytest_plugin_loads_the_api_only_on_use():
    script = "import sys, labtool.api.pytest_plugin; sys.exit('labtool.api.lab' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0


def test_ansible_is_imported_only_in_child_processes() -> None:
    """Importing Ansible is slow, and exits the process if the user's locale is unknown."""
    script = (
        "import sys, labtool.lifecycle, labtool.commands._labs; sys.exit('ansible' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0


def test_kubectl_command_imports_no_slow_library() -> None:
    """Each of these would add 50 to 150 ms to every `labtool kubectl` and `./lab kubectl`."""
    script = "import sys, labtool.cli.launcher, labtool.commands.kubectl; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert {"rich", "pydantic", "cryptography", "docker", "filelock"}.isdisjoint(modules)
