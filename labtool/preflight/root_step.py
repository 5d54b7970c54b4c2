"""Builds the one sudo command that fixes every host problem for which root is required.

The command runs setup-host.sh, which makes kernel settings permanent, installs packages and gives
the user access to Docker. Preflight errors suggest it, so that the user needs root only once.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from dataclasses import replace

from labtool.preflight.findings import Finding, Level
from labtool.provision.host import endpoint, packages, suitability

NAME = "host setup"


def denied(url: str, install: Sequence[str] = ()) -> tuple[str, str]:
    """Return the problem and its fix for a user who may not access a daemon's socket.

    The docker group applies only to the local daemon. After `su`, DOCKER_HOST may still point to
    another user's rootless daemon. The podman-docker package links Docker's socket to Podman's.
    """
    path = url.removeprefix("unix://")
    what = f"permission denied on {path}"
    if url not in endpoint.SYSTEM_URLS:
        return what, suitability.suggest_fix(url, what)
    resolved = os.path.realpath(path)
    if "podman" in resolved:
        return f"{what}, which links to {resolved}", suitability.suggest_fix(resolved, what)
    return f"{what}: join group docker, then log in again", packages.setup_command(install)


def collect(findings: Iterable[Finding], missing_packages: Sequence[str] = ()) -> list[Finding]:
    """Prepend a finding whose command fixes all kernel settings and missing packages.

    A finding's `fix` is a command that requires root, and its `advice` is the advice for the user.
    """
    results = list(findings)
    fixable_by_root = [f for f in results if f.fix]
    install = missing_packages if packages.is_apt() else ()
    if not fixable_by_root and not install:
        return results
    basic = packages.setup_command()
    complete = packages.setup_command(install)
    if fixable_by_root or any(f.advice == basic for f in results):
        for index, finding in enumerate(results):
            is_installable = install and finding.name == "packages"
            if finding.advice == basic or is_installable:
                results[index] = replace(finding, advice=complete)
    if not fixable_by_root:
        return results
    names = ", ".join([*(f.name for f in fixable_by_root), *install])
    what = f"one command fixes these permanently: {names}"
    return [Finding(Level.WARN, NAME, what, complete), *results]
