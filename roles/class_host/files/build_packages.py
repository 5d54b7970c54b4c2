"""Prints the packages that this host lacks to create a bundle for the lab in bundle.yaml."""

# ruff: noqa: INP001 - a script
import sys
from pathlib import Path

from labtool.console import Console
from labtool.errors import PreflightError
from labtool.model.spec import downloads, lab_yaml
from labtool.preflight import host_setup
from labtool.provision.host import resources

if __name__ == "__main__":
    spec = lab_yaml.load(Path("bundle.yaml"), {})
    downloads.use(spec.downloads)
    try:
        host_setup.ensure_packages(Console(), spec, install=False, for_binaries=True)
    except PreflightError:
        sys.stdout.write("\n".join(resources.missing_packages()))
