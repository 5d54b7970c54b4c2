"""Builds and runs upstream's conformance suite from pinned Go modules, without a registry.

The specs need a dozen small images, which this module builds from the lab's own binaries. The specs
test the cluster, so these substitutes only have to do what the specs ask of them (see
test/utils/image/manifest.go and test/images in the Kubernetes repository).
"""

from __future__ import annotations

import re
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree as ET

from labtool.process import clean_environment
from labtool.provision import artifacts
from labtool.provision.artifacts.binaries.builder import COMPILER_FLAGS
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.container_images.images import STATIC, Image, Layer, images
from labtool.provision.artifacts.container_images.oci import OciLayout, Rootfs
from labtool.provision.artifacts.digests import digest, rootfs_entry, tree
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import RELEASE, execute

MODULES = ROOT / "tests/e2e/verify/conformance"
_E2E = "registry.k8s.io/e2e-test-images"
_GO = {
    "ginkgo": ("build", "github.com/onsi/ginkgo/v2/ginkgo"),
    "sample-apiserver": ("build", "k8s.io/sample-apiserver"),
    "e2e.test": ("test", "-c", "k8s.io/kubernetes/test/e2e"),
}
# The same flags as for the components, because some specs read their own binary's version.
(_LDFLAGS,) = (part.ldflags for part in parts(RELEASE) if part.name == "kubernetes")
# These specs must pull from a registry.
_SKIPPED = "ImageVolume .* pull policy of Always|pods to establish an mTLS connection"
# Specs that need exclusive use of the cluster.
_SERIAL = r"\[Serial\]"
_CONFORMANCE = r"\[Conformance\]"


def ensure_binaries() -> Path:
    """Return the directory of the test binaries. Building them on first use takes minutes."""
    entry = Entry("conformance", RELEASE.kubernetes, digest((_GO, _LDFLAGS), tree(MODULES)))
    if not entry.present:
        entry.create(_build)
    return entry.path


def _build(directory: Path) -> dict[str, object]:
    env = clean_environment({"CGO_ENABLED": "0", "GOFLAGS": "-mod=readonly -buildvcs=false"})
    for name, (*subcommand, package) in _GO.items():
        flags = ("-trimpath", *COMPILER_FLAGS, "-ldflags", _LDFLAGS, "-o", str(directory / name))
        execute("go", *subcommand, *flags, package, env=env, cwd=MODULES, timeout=3600)
    for name in ("who", "sh"):
        source = str(MODULES / f"{name}.c")
        execute("gcc", "-D_GNU_SOURCE", "-Os", "-static", "-o", str(directory / name), source)
    (directory / "who").chmod(0o4755)
    return {}


def _substitute_images(busybox: str) -> tuple[Image, ...]:
    """Return substitutes for the images that the specs need. `busybox` lists its applets."""
    (agnhost,) = (image for image in images(RELEASE) if f"{_E2E}/agnhost" in image.names[0])
    picture = Layer(
        "nautilus", texts={"data.json": '{"image": "nautilus.jpg"}', "nautilus.jpg": ""}
    )
    links = {f"usr/bin/{name}": "busybox" for name in busybox.split() if name != "busybox"}
    applets = Layer(
        "applets",
        packages=("bash",),
        paths=("usr/bin/busybox",),
        links={"bin": "usr/bin", "sbin": "usr/bin", **links},
    )
    shell = Image(
        (f"{_E2E}/busybox:1.37.0-2",),
        {"usr/bin/sh": ("conformance", "sh")},
        (STATIC, applets),
        cmd=("sh",),
    )
    return (
        shell,
        replace(shell, names=(f"{_E2E}/nonroot:1.5",), user="1234"),
        replace(agnhost, names=(f"{_E2E}/agnhost:2.55",)),
        replace(agnhost, names=(f"{_E2E}/glibc-dns-testing:2.1.1",), entrypoint=(), cmd=("sh",)),
        replace(
            agnhost,
            names=(f"{_E2E}/nginx:1.27.0-2", f"{_E2E}/nginx:1.28.0-2"),
            cmd=("netexec", "--http-port=80"),
        ),
        replace(
            agnhost,
            names=(f"{_E2E}/nautilus:1.8",),
            layers=(*agnhost.layers, picture),
            cmd=("test-webserver",),
        ),
        Image(
            (f"{_E2E}/nonewprivs:1.4",),
            {"nonewprivs": ("conformance", "who")},
            entrypoint=("/nonewprivs",),
        ),
        Image(
            (f"{_E2E}/sample-apiserver:1.29.2",),
            {"sample-apiserver": ("conformance", "sample-apiserver")},
            entrypoint=("/sample-apiserver",),
        ),
    )


def write_images(binaries_dir: Path, archive: Path) -> None:
    """Write all substitute images to one OCI archive."""

    def binary_path(part: str, binary: str) -> Path:
        if part == "conformance":
            return binaries_dir / binary
        return artifacts.binary_path(RELEASE, part, binary)

    rootfs = Rootfs(rootfs_entry().path / "rootfs.tar")
    with tempfile.TemporaryDirectory(dir=archive.parent) as directory:
        busybox = Path(directory) / "busybox"
        busybox.write_bytes(rootfs.read("usr/bin/busybox"))
        busybox.chmod(0o755)
        applets = execute(str(busybox), "--list").out
        busybox.unlink()
        layout = OciLayout(Path(directory), rootfs, binary_path)
        for image in _substitute_images(applets):
            layout.add(image)
        with archive.open("wb") as file:
            layout.write(file)
    rootfs.close()


def run(binaries_dir: Path, kubeconfig: Path, reports: Path, processes: int) -> dict[str, str]:
    """Run the serial conformance specs in one process, or the others in several.

    Returns:
        The outcome of every conformance spec that needs no registry: `passed`, `skipped`, or the
        start of its failure message.
    """
    focus, skip = _CONFORMANCE, f"{_SERIAL}|{_SKIPPED}"
    if processes == 1:
        focus, skip = f"{_CONFORMANCE}.*{_SERIAL}|{_SERIAL}.*{_CONFORMANCE}", _SKIPPED
    filters = [f"--focus={focus}", f"--skip={skip}"]
    outcomes = _ginkgo(binaries_dir, kubeconfig, reports / "specs", processes, filters)
    return outcomes | retry_alone(binaries_dir, kubeconfig, reports, outcomes)


def retry_alone(
    binaries_dir: Path, kubeconfig: Path, reports: Path, outcomes: dict[str, str]
) -> dict[str, str]:
    """Run the failed specs again, one at a time, and return their new outcomes.

    Parallel specs saturate two cores. A pod without a CPU request, such as the sample API server,
    then fails its probes, and would do so again in an immediate retry.
    """
    failed = [name for name, outcome in outcomes.items() if outcome not in {"passed", "skipped"}]
    if not failed:
        return {}
    # The report puts "[It]" before a spec's text, and its labels after it.
    focus = "|".join(re.escape(name.removeprefix("[It] ").rpartition(" [")[0]) for name in failed)
    retried = _ginkgo(binaries_dir, kubeconfig, reports / "retried", 1, [f"--focus={focus}"])
    return {name: retried[name] for name in failed if name in retried}


def _ginkgo(
    binaries_dir: Path, kubeconfig: Path, report: Path, processes: int, filters: list[str]
) -> dict[str, str]:
    """Run the selected specs. Writes `report` with the suffixes .xml and .log."""
    argv = [
        str(binaries_dir / "ginkgo"), f"--procs={processes}", "--no-color", "--timeout=3h",
        *filters, f"--output-dir={report.parent}", f"--junit-report={report.name}.xml",
        str(binaries_dir / "e2e.test"), "--",
        f"--kubeconfig={kubeconfig}", "--provider=skeleton", "--disable-log-dump",
        f"--kubectl-path={artifacts.binary_path(RELEASE, 'kubernetes', 'kubectl')}",
    ]  # fmt: skip
    with report.with_suffix(".log").open("wb") as log:
        subprocess.run(
            argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=clean_environment(),
            cwd=report.parent, check=False,
        )  # fmt: skip
    return _outcomes(report.with_suffix(".xml"))


def _outcomes(report: Path) -> dict[str, str]:
    outcomes = {}
    for case in ET.parse(report).iter("testcase"):  # noqa: S314 - written by our own child process
        name = case.get("name", "")
        if re.search(_CONFORMANCE, name) and not re.search(_SKIPPED, name):
            problems = [child for child in case if child.tag in {"failure", "error", "skipped"}]
            outcomes[name] = str(problems[0].get("message"))[:500] if problems else "passed"
    return outcomes
