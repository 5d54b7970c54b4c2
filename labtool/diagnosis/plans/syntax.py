"""Finds a small change that makes an invalid file valid."""

from __future__ import annotations

import re
import statistics
from collections.abc import Iterable, Iterator
from itertools import chain, islice

from labtool.diagnosis.facts.corrections import hunks
from labtool.diagnosis.facts.manifests import mappings, read_manifest
from labtool.diagnosis.facts.parsing import InvalidFileError, is_toml, parse

_WORD = re.compile(r"\w[\w./-]*")
_HEADER = re.compile(r"\A(.*\n){0,2}(?=metadata)")
_LISTED_FLAG = re.compile(r"(?m)^([ \t]*)(?:-[ \t]*)?(?=--[a-z])")
_MAX_CANDIDATES, _MAX_LINES = 30, 10


def is_valid(path: str, text: str) -> bool:
    """Return whether a file can be parsed and, if it is a manifest, defines its volumes."""
    try:
        if "/manifests/" not in path:
            return parse(path, text) is not None
        manifest = read_manifest(path, text)
    except InvalidFileError:
        return False
    volumes = {str(volume.get("name")) for volume in mappings(manifest.pod["spec"], "volumes")}
    mounts = (m for container in manifest.containers for m in mappings(container, "volumeMounts"))
    return bool(manifest.containers) and all(str(m.get("name")) in volumes for m in mounts)


def aligned_flags(path: str, text: str) -> str:
    """Indent all flags of a manifest as most of them are. YAML joins a deeper one to the last."""
    indents = _LISTED_FLAG.findall(text)
    has_one_container = len(re.findall(r"(?m)^[ -]*image:", text)) == 1
    has_block_scalar = re.search(r"(?m) [>|][+-]?$", text)
    if "/manifests/" not in path or not indents or not has_one_container or has_block_scalar:
        return text
    return _LISTED_FLAG.sub(f"{statistics.mode(indents)}- ", text)


def made_valid(path: str, text: str, references: Iterable[str]) -> str:
    """Return the corrected text, or "" if none is found. `references` are valid copies."""
    candidates = islice(_candidates(path, text, references), _MAX_CANDIDATES)
    same = (c for c in candidates if c != text and _has_same_words(text, c))
    return next((candidate for candidate in same if is_valid(path, candidate)), "")


def _has_same_words(text: str, candidate: str) -> bool:
    """Return whether only the layout, repeated lines or a Pod's header differ."""
    old, new = (
        [(*_WORD.findall(line),) for line in _HEADER.sub("", own).split("\n")]
        for own in (text, candidate)
    )
    return {*old, ()} == {*new, ()} or [*chain(*old)] == [*chain(*new)]


def _quoted_strings(text: str) -> str:
    """Correct the flags and variables that YAML reads as a mapping, a number or a Boolean."""
    text = re.sub(r"(?m)^( *- --[\w-]+): +", r"\1=", text)
    text = re.sub(r'(?m)^( *- )(--[^\n"\\#]*:( [^\n"\\#]*)?)$', r'\1"\2"', text)
    return re.sub(r"(?mi)^( *value: )([\d.]+|true|false|yes|no|on|off)$", r'\1"\2"', text)


def _merged_tables(text: str) -> str:
    """Move the settings of a repeated TOML table into the first, without repeating a key."""
    top, *sections = re.split(r"(?m)^(?=[ \t]*\[[^\[\],]+\][ #]*$)", text)
    tables: dict[str, str] = {}
    for section in sections:
        header, _, body = section.partition("\n")
        name = re.sub(r"""["'\s#]""", "", header)
        if name not in tables:
            tables[name] = section
            continue
        for key in re.findall(r"(?m)^\s*(\w+) *=", body):
            tables[name] = re.sub(rf"(?m)^[ \t]*{key} *=.*\n", "", tables[name])
        tables[name] += body
    return top + "".join(tables.values())


def _candidates(path: str, text: str, references: Iterable[str]) -> Iterator[str]:
    yield aligned_flags(path, text)
    yield _merged_tables(text) if is_toml(path) else _quoted_strings(text)
    for reference in references:
        for hunk in hunks(text, reference):
            # Valid lines beside the faulty one may be the user's own settings.
            lost = {*map(str.strip, hunk.actual)} - {*map(str.strip, hunk.expected)}
            if len(lost) <= 1 and len(hunk.expected) <= _MAX_LINES:
                yield hunk.applied(text)
    if "/manifests/" in path:
        yield re.sub(r"\A.*\n.*\n(?=metadata:)", "apiVersion: v1\nkind: Pod\n", text)
        yield re.sub(r"(?m)^(metadata|spec)\W*?$", r"\1:", text)
