"""Selects the trainer's files that go to the hosts of a class, where students can become root.

Only what labtool has read for a lab or a course leaves this computer. A directory is never copied
as a whole, unless the configuration mounts it for the students.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import jinja2
import jinja2.meta

from labtool import paths
from labtool.console import Console, summarize
from labtool.errors import LabtoolError, SpecError
from labtool.model.spec import addon_directory, addon_names
from labtool.operations.saves import catalog as saves
from labtool.training.classroom import blueprint, from_save, record
from labtool.training.classroom.record import Classroom
from labtool.training.courses import catalog, files
from labtool.training.scenarios import library, model
from labtool.training.ui import courses

_CERTIFICATE = re.compile(
    rb"-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]+-----END \1-----\r?\n?"
)


@dataclass(slots=True)
class Selection:
    """The files that a host receives, by their path on this computer.

    Attributes:
        entries: each file's contents, or the path to pack without following a symbolic link.
        mounts: the paths that are packed with everything below them.
        warnings: what is left out, and what comes from outside the named directories.
    """

    entries: dict[Path, bytes | Path] = field(default_factory=dict)
    mounts: list[Path] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def select(classroom: Classroom) -> Selection:
    """Return the files of a stored class's configuration, course and save.

    Raises:
        LabtoolError: a file is missing or invalid.
    """
    selection = _configuration(classroom)
    if classroom.course:
        _add_course(selection, Path(classroom.course))
        # These empty files determine the scenarios' IDs.
        markers = (record.directory(classroom.name) / "course").rglob(".git")
        selection.entries.update(dict.fromkeys(markers, b""))
    if classroom.save:
        _add_save(selection, record.directory(classroom.name) / "save")
    return selection


def review(classroom: Classroom, course: str, console: Console) -> None:
    """Validate the files of a class and a course before any is sent, and warn about unused ones."""
    selection = _configuration(classroom)
    if course:
        _add_course(selection, Path(course))
    for warning in selection.warnings:
        console.warn(files.printable(warning))


def own_scenarios(console: Console) -> list[Path]:
    """Return the directories of the trainer's valid scenarios."""
    valid = []
    for directory in library.directories().values():
        if directory.is_relative_to(paths.asset("scenarios")):
            continue
        try:
            model.read(directory)
        except SpecError as error:
            console.warn(f"scenario {directory.name} is not copied: {error}")
        else:
            valid.append(directory)
    return valid


def _configuration(classroom: Classroom) -> Selection:
    spec = classroom.spec
    blueprint.lab_spec(spec, classroom.name)  # its files may have changed since it was stored
    selection = Selection(mounts=[Path(mount["host_path"]) for mount in spec.get("mounts", ())])
    try:
        for directory in filter(addon_names.is_directory, spec.get("addons", ())):
            _add_add_on(selection, Path(directory))
        if spec.get("overrides"):
            _add_overrides(selection, Path(spec["overrides"]))
        for section in (spec.get("downloads", {}), *spec.get("registries", {}).values()):
            if section.get("ca"):
                _add_certificates(selection, Path(section["ca"]))
    except OSError as error:
        raise LabtoolError(f"cannot read the class's files: {error}") from error
    return selection


def _add_add_on(selection: Selection, directory: Path) -> None:
    (add_on,) = addon_directory.read_all([str(directory)])
    declaration = directory / addon_names.FILE
    selection.entries[declaration] = declaration.read_bytes()
    for name, manifest in add_on.files.items():
        selection.entries[directory / name] = manifest
    _note_unused(selection, directory)


def _add_overrides(selection: Selection, directory: Path) -> None:
    """Add the files that the roles write to nodes, and the files that those include."""
    roles = [entry for entry in directory.iterdir() if not entry.name.startswith(".")]
    used = {path for role in roles for path in role.rglob("*") if path.is_file()}
    pending = [path for path in used if path.suffix == ".j2"]
    while pending:
        included = set(_included_files(pending.pop(), [*roles, directory])) - used
        used |= included
        pending += included
    for path in sorted(used):
        real_path = path.resolve()
        selection.entries[path] = real_path
        if not real_path.is_relative_to(directory.resolve()):
            selection.warnings.append(f"every student can read {real_path}: {path} links to it")
    _note_unused(selection, directory)
    if not used:  # the host still requires the directory
        selection.entries[directory] = directory.resolve()


def _included_files(template: Path, search_path: Collection[Path]) -> Iterator[Path]:
    environment = jinja2.Environment()  # noqa: S701 - only parses, never renders
    try:
        tree = environment.parse(template.read_text("utf-8"))
    except (jinja2.TemplateSyntaxError, UnicodeDecodeError) as error:
        raise SpecError(str(template), [str(error)], "docs/reference/overrides.md") from error
    for name in jinja2.meta.find_referenced_templates(tree):
        if name is None or ".." in name.split("/"):  # computed, or rejected by Jinja's loader
            continue
        yield from filter(Path.is_file, (root / name.lstrip("/") for root in search_path))


def _add_certificates(selection: Selection, file: Path) -> None:
    """Add only the certificates of a PEM file, which may also hold the CA's key."""
    content = file.read_bytes()
    certificates = [match[0] for match in _CERTIFICATE.finditer(content)]
    selection.entries[file] = b"".join(certificates)
    if not certificates:
        selection.warnings.append(f"{file} has no PEM certificate, so the hosts get an empty file")
    elif b"PRIVATE KEY" in content:
        selection.warnings.append(f"the private key in {file} is not copied to the hosts")


def _add_course(selection: Selection, directory: Path) -> None:
    """Add a course's indexes, pages, scripts, assets and images, and the links to them."""
    with files.recording() as used:
        course = catalog.load(directory)
    for scenario in course.scenarios:
        used |= courses.image_files(course.directory, scenario)
    link_targets = {path for path in _with_parents(used) if path.is_relative_to(course.directory)}
    for path in course.directory.rglob("*"):
        if path.is_symlink() and Path(os.path.realpath(path)) in link_targets:
            used.add(path)
    selection.entries.update({path: path for path in sorted(used)})
    _note_unused(selection, course.directory)


def _add_save(selection: Selection, directory: Path) -> None:
    save = saves.Save.read((directory / saves.METADATA_FILE).read_bytes())
    for node in save.topology.nodes:
        archive = directory / saves.archive_name(node)
        selection.entries[archive] = archive
    state = directory / saves.STATE_ARCHIVE
    selection.entries[state] = from_save.required_state(state)


def _note_unused(selection: Selection, directory: Path) -> None:
    used = _with_parents(selection.entries)
    parents = (path for path in used - selection.entries.keys() if path.is_relative_to(directory))
    unused = sorted(
        str(child.relative_to(directory))
        for parent in parents
        for child in parent.iterdir()
        if child not in used
        and child.name not in {".git", catalog.ORIGINAL}
        and not any(map(child.is_relative_to, selection.mounts))
    )
    if unused:
        selection.warnings.append(
            f"these unused files in {directory} are not copied to the hosts: {summarize(unused)}"
        )


def _with_parents(entries: Collection[Path]) -> set[Path]:
    return {*entries, *(parent for path in entries for parent in path.parents)}
