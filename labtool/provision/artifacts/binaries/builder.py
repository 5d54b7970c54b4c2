"""Builds the binaries of a part from its pinned Go modules.

A part is a group of binaries that are built from one pinned source, such as etcd and etcdctl.
"""

from __future__ import annotations

import re
import shutil
import tarfile
from collections.abc import Callable, Sequence
from concurrent import futures
from functools import partial
from pathlib import Path

from labtool import parallel, process
from labtool.console import Console, Step
from labtool.errors import ArtifactError, LabtoolError
from labtool.provision.artifacts.binaries import toolchain
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry, format_minutes
from labtool.provision.artifacts.digests import part_digest
from labtool.provision.host import packages

_ERROR_LINES = 15
# Inlining and debug information slow the compiler down (docs/reference/speed.md). The binaries are
# stripped anyway, and the standard library (garbage collector, TLS, JSON) stays fully optimised.
COMPILER_FLAGS = ("-gcflags=all=-dwarf=false -l", "-gcflags=std=-dwarf=false")


def entry(part: ArtifactPart) -> Entry:
    """Return the cache entry of a part."""
    return Entry(part.name, part.version, part_digest(part))


def go_environment(part: ArtifactPart) -> dict[str, str]:
    """Return the build environment: the user's proxies and caches, without their Go flags."""
    env = process.clean_environment(
        {
            "GOFLAGS": "-mod=readonly -buildvcs=false",
            "GOTOOLCHAIN": "local",
            "GOWORK": "off",
            "GOGC": "400",
            "GOMEMLIMIT": "3GiB",
            "GO111MODULE": "on",
            "CGO_ENABLED": "1" if part.cgo else "0",
            **toolchain.environment(),
        }
    )
    for name in ("GOOS", "GOARCH", "GOAMD64", "GOEXPERIMENT", "GODEBUG", "CGO_CFLAGS"):
        env.pop(name, None)
    return env


def check_compilers(parts: Sequence[ArtifactPart]) -> None:
    """Check the compilers up front, so that a long build does not fail halfway.

    Raises:
        ArtifactError: Go is missing and has no source, or a C compiler or library is missing.
    """
    if toolchain.is_missing():
        toolchain.download_urls()
    wanted = {package for part in parts for package in part.packages}
    missing: set[str] = set()
    if "gcc" in wanted and shutil.which("gcc") is None:
        missing.add("gcc")
    if "pkg-config" in wanted and not _has_static_library("libseccomp"):
        missing |= {"libseccomp-dev", "pkg-config"}
    if missing:
        names = ", ".join(part.name for part in parts if missing & set(part.packages))
        raise ArtifactError(
            f"building {names} requires a C compiler and libraries; missing: "
            f"{', '.join(sorted(missing))}",
            next_step=packages.install_command(sorted(wanted)),
        )


def _has_static_library(name: str) -> bool:
    """Return whether the static version of a library is installed."""
    if shutil.which("pkg-config") is None:
        return False
    result = process.run(["pkg-config", "--variable=libdir", name], check=False)
    return result.returncode == 0 and (Path(result.stdout.strip()) / f"{name}.a").exists()


def build(part: ArtifactPart, console: Console, title: str, seconds: float) -> None:
    """Build a part into the cache. `seconds` is the estimate for an empty Go cache.

    Raises:
        ArtifactError: the build failed. The error includes the end of the compiler's output.
    """
    with console.step(title) as step:
        step.update(f"about {format_minutes(seconds)} with an empty Go cache")
        recipes: dict[str, Callable[[ArtifactPart, Path], dict[str, object]]] = {
            "go": partial(_build_go, step=step, seconds=seconds),
            "cc": _build_c,
            "copy": _copy_manifests,
            "pack": _pack_sources,
        }
        entry(part).create(partial(recipes[part.compiler], part))
        step.update(f"{entry(part).size() / 1e6:.0f} MB")


def compile_arguments(part: ArtifactPart) -> list[str]:
    """Return the flags and packages that determine a part's entries in Go's build cache."""
    tags = ["-tags", part.tags] if part.tags else []
    return ["-trimpath", *COMPILER_FLAGS, *tags, *(binary.package for binary in part.binaries)]


def _build_go(part: ArtifactPart, directory: Path, step: Step, seconds: float) -> dict[str, object]:
    argv = ["go", "build", "-v", "-ldflags", part.ldflags, "-o", f"{directory}/"]
    argv += compile_arguments(part)
    _run_go(part, argv, step, seconds)
    for binary in part.binaries:
        (directory / binary.built_as).rename(directory / binary.name)
        (directory / binary.name).chmod(0o755)
    return {"built": store.now(), "compiler": _run(part, ["go", "version"])}


def _build_c(part: ArtifactPart, directory: Path) -> dict[str, object]:
    """Build a C binary. Its source comes from a Go module, so it is checksummed too."""
    module_dir = _download_module(part)
    for binary in part.binaries:
        argv = ["gcc", "-Os", "-Wall", "-Werror", "-static", f"-DVERSION=v{part.version}"]
        argv += ["-s", "-o", str(directory / binary.name), str(module_dir / binary.package)]
        _run(part, argv)
    return {"built": store.now(), "compiler": _run(part, ["gcc", "--version"]).splitlines()[0]}


def _copy_manifests(part: ArtifactPart, directory: Path) -> dict[str, object]:
    """Concatenate the YAML files in a directory of the module into one manifest."""
    module_dir = _download_module(part)
    for output in part.binaries:
        files = sorted((module_dir / output.package).glob("*.yaml"))
        manifests = (file.read_text("utf-8").strip().removeprefix("---").strip() for file in files)
        (directory / output.name).write_text("\n---\n".join(manifests) + "\n", encoding="utf-8")
    return {"built": store.now()}


def _pack_sources(part: ArtifactPart, directory: Path) -> dict[str, object]:
    """Archive a directory of C sources that are compiled at run time, without the tests."""
    module_dir = _download_module(part)
    for output in part.binaries:
        with tarfile.open(directory / output.name, "w", format=tarfile.GNU_FORMAT) as tar:
            for path in sorted((module_dir / output.package).rglob("*.[ch]")):
                name = path.relative_to(module_dir / output.package)
                if "test" not in name.parts[0]:
                    tar.add(path, name.as_posix())
    return {"built": store.now()}


def _download_module(part: ArtifactPart) -> Path:
    """Download and verify a part's Go module, and return its directory."""
    # `go list` only reports the path; it does not download the module.
    _run(part, ["go", "mod", "download", part.module], timeout=600)
    return Path(_run(part, ["go", "list", "-m", "-f", "{{.Dir}}", part.module]))


def _run(part: ArtifactPart, argv: list[str], timeout: float = 120) -> str:
    """Run a build command in the directory of the part's go.mod, and return its output."""
    env = go_environment(part)
    try:
        return process.run(argv, cwd=part.path, env=env, timeout=timeout).stdout.strip()
    except LabtoolError as error:
        raise _build_error(part, error.cause or error.what) from error


def _build_error(part: ArtifactPart, output: str) -> ArtifactError:
    hint = f" (required Debian packages: {', '.join(part.packages)})" if part.packages else ""
    return ArtifactError(
        f"failed to build {part.name} {part.version}{hint}",
        cause="\n".join(output.strip().splitlines()[-_ERROR_LINES:]),
        next_step="labtool artifacts build (completed builds are cached)",
    )


def _run_go(part: ArtifactPart, argv: list[str], step: Step, seconds: float) -> None:
    """Run `go build` and report its progress. Stop its compilers if it is interrupted."""
    lines: list[str] = []
    runner = process.Runner()
    build = parallel.start(runner.run, argv, go_environment(part), lines.append, part.path)
    try:
        while not futures.wait([build], timeout=1).done:
            step.update(_progress(sum(map(_is_package, lines)), seconds - step.elapsed))
    finally:
        runner.stop()
    if code := build.result():
        # Drop the progress lines: package names from `-v`, and downloads.
        noise = ("go: downloading ", "go: finding ")
        errors = [line for line in lines if not _is_package(line) and not line.startswith(noise)]
        raise _build_error(part, "\n".join(errors) or f"exit code {code}")


def _progress(compiled_packages: int, seconds_left: float) -> str:
    if not compiled_packages:
        # Every package comes from the compiler's cache; the estimate is for an empty one.
        return "linking cached packages"
    estimate = (
        f"about {format_minutes(seconds_left)} left"
        if seconds_left > 0
        else "taking longer than usual"
    )
    return f"{compiled_packages} packages compiled, {estimate}"


def _is_package(line: str) -> bool:
    return bool(re.fullmatch(r"[\w.~/-]+", line.strip()))
