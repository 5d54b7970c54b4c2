"""Tests that the wheel and the collection are complete, free of secrets and relocatable."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import zipfile
from pathlib import Path

import pytest

from labtool import __version__, process
from tests.helpers.checkout import ROOT

ADD_ONS = ("labtool", "addons")
ASSETS = ("roles", "playbooks", "templates", "inventory", "pins")


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of the project with stray key files in it."""
    copy = tmp_path_factory.mktemp("project") / "labtool"
    caches = (".git", ".venv", ".cache", ".*_cache", ".hypothesis", "__pycache__")
    skip = shutil.ignore_patterns(*caches, "reports", "dist")
    shutil.copytree(ROOT, copy, ignore=skip, symlinks=True)
    shutil.copy(ROOT / ".gitignore", copy)
    for directory in ("pins", "roles", "templates", "scenarios/secret-unreadable"):
        (copy / directory).mkdir(exist_ok=True)
        (copy / directory / "secret.key").write_text("s", encoding="utf-8")
        (copy / directory / "ca.pem").write_text("s", encoding="utf-8")
    return copy


@pytest.fixture(scope="module")
def wheel(project: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("dist")
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", out]
    result = subprocess.run(build, cwd=project, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    (built,) = out.glob("*.whl")
    return built


@pytest.mark.build
def test_wheel_contains_all_assets(wheel: Path) -> None:
    contents = set(zipfile.ZipFile(wheel).namelist())
    for directory in (*ASSETS, "scenarios"):
        files = [p for p in (ROOT / directory).rglob("*") if p.is_file()]
        assert files, f"{directory} is empty"
        expected = {
            f"labtool/_assets/{p.relative_to(ROOT)}" for p in files if "__pycache__" not in p.parts
        }
        assert expected <= contents
    add_on_files = filter(Path.is_file, ROOT.joinpath(*ADD_ONS).rglob("*"))
    assert {str(p.relative_to(ROOT)) for p in add_on_files if p.suffix != ".pyc"} <= contents
    pages = (ROOT / "docs").rglob("*.md")
    assert {f"labtool/_assets/{page.relative_to(ROOT)}" for page in pages} <= contents
    assert any(name.startswith("labtool/collections/") for name in contents)
    assert {f"labtool/_assets/xterm/{name}" for name in ("xterm.mjs", "LICENSE.xterm")} <= contents
    assert any(name.endswith("/licenses/LICENSE") for name in contents)


@pytest.mark.build
def test_wheel_excludes_secrets_and_tests(wheel: Path) -> None:
    contents = zipfile.ZipFile(wheel).namelist()
    assert not [n for n in contents if n.endswith((".key", ".pem", ".srl")) or "secret.key" in n]
    assert not [n for n in contents if n.split("/")[0] in {"tests", "molecule", "bench", "docs"}]


@pytest.mark.build
def test_ansible_galaxy_builds_a_complete_collection(project: Path, tmp_path: Path) -> None:
    """galaxy.yml and meta/requirements.txt must have the version of the package."""
    env = process.clean_environment({"ANSIBLE_HOME": str(tmp_path)})

    def ansible(*args: str, cwd: Path = tmp_path) -> str:
        return process.run([sys.executable, "-m", "ansible", *args], env=env, cwd=cwd).stdout

    ansible("galaxy", "collection", "build", f"--output-path={tmp_path}", cwd=project)
    # A collection has a semantic version, which writes 1.0.0.dev0 as 1.0.0-dev0.
    built = f"labtool-node-{__version__.replace('.dev', '-dev')}.tar.gz"
    ansible("galaxy", "collection", "install", "--offline", built)
    installed = tmp_path / "collections/ansible_collections/labtool/node"
    # ansible-galaxy reads this path in the archive, where it cannot follow a link to a directory.
    with tarfile.open(tmp_path / built) as archive:
        assert b"requires_ansible" in archive.extractfile("meta/runtime.yml").read()

    def files(root: Path) -> set[Path]:
        return {p.relative_to(root) for p in root.rglob("*") if "__pycache__" not in p.parts}

    shipped = {"meta", "playbooks", "plugins", "roles", "templates"}
    for directory in shipped:
        assert files(installed / directory) == files(ROOT / directory)
    assert {p.name for p in installed.iterdir() if p.is_dir()} == {*shipped, "labtool"}
    assert {p.name for p in (installed / "labtool").iterdir()} == {"addons", "collections"}
    manifests = {path.relative_to(ROOT) for path in ROOT.glob("labtool/addons/*/manifests/*")}
    assert manifests
    assert manifests == {p for p in files(installed) if p.parts[:2] == ADD_ONS and p.suffix}
    assert (installed / "meta/requirements.txt").read_text() == f"labtool=={__version__}\n"
    for playbook in ("cluster", "etcd"):
        tasks = ansible("playbook", "--list-tasks", f"labtool.node.{playbook}")
        assert "etcd : Write the etcd member's files" in tasks


def test_lock_file_installs_every_required_dependency() -> None:
    """./lab installs only what the lock file lists, so it must include every dependency."""
    check = [sys.executable, "-m", "pip", "check", "--disable-pip-version-check"]
    result = subprocess.run(check, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout


@pytest.mark.build
def test_installed_wheel_works_outside_the_repository(wheel: Path, tmp_path: Path) -> None:
    """The wheel goes into a new virtual environment that borrows this one's dependencies."""
    target = tmp_path / "site"
    with zipfile.ZipFile(wheel) as archive:
        names = archive.namelist()
        assert "labtool/_assets/pins/kubernetes/v1.37/go.mod" in names
    venv = tmp_path / "venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
    python = venv / "bin" / "python"
    pip = [sys.executable, "-m", "pip", "--python", python, "--quiet", "--no-input"]
    install = [*pip, "--disable-pip-version-check", "install", "--no-deps", "--no-index", wheel]
    result = subprocess.run(install, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    (site,) = (venv / "lib").glob("python*/site-packages")
    borrowed = sysconfig.get_path("purelib")
    (site / "zz-borrowed.pth").write_text(f"{borrowed}\n", encoding="utf-8")
    env = {k: v for k, v in os.environ.items() if not k.startswith("PYTHON")}
    target.mkdir()

    def run(*argv: str | Path) -> str:
        return subprocess.run(
            argv, cwd=target, env=env, check=True, capture_output=True, text=True
        ).stdout.strip()

    assert run(venv / "bin" / "labtool", "--version").endswith(__version__)
    note = f"The pages of docs/ are in {site}/labtool/_assets/docs"
    assert run(venv / "bin" / "labtool", "create", "--help").endswith(note)
    script = "from labtool.paths import asset, collections_path; print(collections_path())"
    script += f"\nfor name in {ASSETS!r}: print(asset(name))"
    lines = run(python, "-c", script).splitlines()
    assert lines == [
        f"{site}/labtool/collections",
        *(f"{site}/labtool/_assets/{name}" for name in ASSETS),
    ]
