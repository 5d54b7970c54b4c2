"""Calico's upstream CRDs. If they cannot be downloaded, labs use the role's minimal schemas."""

from __future__ import annotations

import shutil
from pathlib import Path

from labtool import paths
from labtool.artifacts.store import Entry
from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.spec import downloads

# The digest is the SHA-256 of the file at this tag.
ENTRY = Entry(
    "calico-crds", "v3.32.1", "ec6d7ac63999ff5df68aa02dcb37063496306de16df04f5f26a4588819e707ec"
)
ADDRESS = f"raw.githubusercontent.com/projectcalico/calico/{ENTRY.version}/manifests/crds.yaml"
_TEMPLATE = Path("cni_calico/etc/kubernetes/addons/calico-crds.yaml")


def ensure(console: Console) -> bool:
    """Download the CRDs unless downloads are disabled; return whether they are cached."""
    if not ENTRY.present and downloads.chosen().source != "build":
        try:
            with console.step("Download the Calico CRDs", leaves=False):
                ENTRY.create(_download)
        except ArtifactError as error:
            console.warn(
                "failed to download the Calico CRDs, so the API server will not validate Calico "
                f"policies: {' '.join(error.cause.split())}. "
                f"To add them later: kubectl apply -f https://{ADDRESS}"
            )
    return ENTRY.present


def install(templates: Path, console: Console) -> None:
    """Put the CRDs into a lab's own templates, so that it does not depend on the cache."""
    if ensure(console):
        shutil.copy(ENTRY.path / _TEMPLATE.name, paths.private_dir(templates / _TEMPLATE.parent))


def _download(directory: Path) -> dict[str, object]:
    from labtool.artifacts.releases import obtain  # noqa: PLC0415 - slow import

    obtain.download(ADDRESS, ENTRY.digest, directory / _TEMPLATE.name)
    return {"released": {ADDRESS: ENTRY.digest}}
