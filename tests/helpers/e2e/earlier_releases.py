"""Installs earlier releases of labtool from the repository's history."""

from __future__ import annotations

import json
import sys
import sysconfig
from pathlib import Path

import pytest

from labtool.provision.host.host_facts import free_port
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import CommandLine, Lab, execute

# The packages that a release needs, and that the current one does not.
_REQUIREMENTS = {"1b655f1": ["tenacity>=9"]}


def install(commit: str, directory: Path) -> tuple[str, ...]:
    """Install a release with the current dependencies, and return the command that runs it."""
    archive, environment = directory / "source.tar", directory / "env"
    if execute("git", "-C", str(ROOT), "archive", f"-o{archive}", commit, code=None).code:
        pytest.fail(f"this clone has no commit {commit}; run: git fetch --unshallow")
    execute("tar", "-xf", str(archive), cwd=directory)
    execute(sys.executable, "-m", "venv", "--without-pip", str(environment))
    (site,) = environment.glob("lib/python*/site-packages")
    if packages := _REQUIREMENTS.get(commit):
        execute(sys.executable, "-m", "pip", "install", "--quiet", f"--target={site}", *packages)
    (site / "source.pth").write_text(f"{directory}\n{sysconfig.get_path('purelib')}\n")
    # `python -m` imports labtool from the working directory first.
    python = str(environment / "bin/python")
    command = ("env", "-u", "PYTHONPATH", "-C", str(directory), python, "-m", "labtool")
    execute(*command, "--version")
    return command


def offline_with_bundle(old_lab: Lab, cli: CommandLine, directory: Path) -> CommandLine:
    """Bundle an earlier release's lab with its save `first`, and delete the lab.

    Returns:
        The current labtool with no network access, and with only that bundle in its cache.
    """
    bundle, save = str(directory / "bundle"), f"{old_lab.name}/first"
    old_lab.cli.run("bundle", "create", bundle, "--save", save, timeout=1800)
    cli.run("delete", old_lab.name, "--yes", "--delete-saves")
    closed = f"http://127.0.0.1:{free_port()}"
    proxies = (f"http_proxy={closed}", f"https_proxy={closed}", "no_proxy=", "GOPROXY=off")
    offline = CommandLine(cli.home, directory / "cache", ("env", *proxies, *cli.command))
    loaded = offline.run("bundle", "load", bundle, "--yes", timeout=1800)
    # Every bundle gets this one warning. Another would mean that it lacks artifacts.
    assert "can run commands as you" in loaded.err, loaded
    assert loaded.err.count("warning") == 1, loaded
    Path(bundle).unlink()
    return offline


def edit_by_hand(lab: Lab) -> None:
    """Change a deployed file and a managed object, and add a file and an object."""
    lab.script("m1", "echo '# mine' >>/etc/containerd/config.toml; echo notes >/root/mine")
    lab.kubectl("create", "configmap", "mine")
    lab.kubectl("-n", "kube-system", "set", "env", "deployment/coredns", "MINE=1")
    lab.kubectl("-n", "kube-system", "rollout", "status", "deployment/coredns")


def assert_edits_kept(lab: Lab) -> None:
    """Assert that the changes of `edit_by_hand` exist, and that `diff` knows them as edits."""
    assert lab.script("m1", "tail -qn1 /etc/containerd/config.toml /root/mine") == "# mine\nnotes\n"
    lab.kubectl("get", "configmap", "mine")
    differences = lab.run("diff", code=1).out
    assert "/etc/containerd/config.toml" in differences
    assert "MINE" in differences


def write_scenario(directory, title, steps):
    """Write a course's scenario. A step passes if the file of its name exists in /root."""
    directory.mkdir(parents=True, exist_ok=True)
    for step in steps:
        (directory / f"{step}.md").write_text(f"Create /root/{step}.")
        (directory / f"{step}.sh").write_text(f"test -e /root/{step}")
    details = {"steps": [{"text": f"{step}.md", "verify": f"{step}.sh"} for step in steps]}
    backend = {"imageid": "kubernetes-kubeadm-1node"}
    index = {"title": title, "backend": backend, "details": details}
    (directory / "index.json").write_text(json.dumps(index))
