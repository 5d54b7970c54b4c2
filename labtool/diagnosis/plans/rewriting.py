"""Applies a correction to the text of a manifest, a unit or a configuration file."""

from __future__ import annotations

import json
import posixpath
import re
import tomllib
from contextlib import suppress

from labtool.diagnosis.facts.corrections import Correction, Field, Flag, Lines, Mount, split_lines
from labtool.diagnosis.facts.manifests import read_manifest
from labtool.diagnosis.facts.parsing import is_toml
from labtool.diagnosis.plans import yaml_fields
from labtool.model.merge import ABSENT

_LISTED_FLAG = re.compile(r"""(?m)^( *- +)["']?--.*\n""")
_TOML_TABLE = re.compile(r"\s*\[([^\[\]]+)\]\s*#?\s*")


def corrected(path: str, text: str, correction: Correction) -> str:
    """Return the text with the correction.

    Raises:
        ValueError: the correction does not fit. The message says why.
    """
    match correction:
        case Flag() if _LISTED_FLAG.search(text):
            return _listed_flag(text, correction)
        case Flag():
            return _inline_flag(text, correction)
        case Field() if is_toml(path):
            return _toml_field(text, correction)
        case Field():
            return yaml_fields.set_field(text, correction.path, correction.value)
        case Lines():
            return _lines(text, correction)
        case Mount():
            return _mount(path, text, correction.path)


def _listed_flag(text: str, flag: Flag) -> str:
    """Correct a flag that is an item of a YAML list. Its value may be the next item."""
    name = re.escape(flag.name.lstrip("-"))
    separate_value = r"""["']? *#?\r?\n\1(?!["']?-).*"""
    pattern = rf"""(?m)^( *- +)["']?-+{name}(=.*|{separate_value}|["']? *#?\r?)\n"""
    occurrences = list(re.finditer(pattern, text))
    if flag.value is None:
        return re.sub(pattern, "", text)
    argument = f"{flag.name}={flag.value}"
    item = json.dumps(argument) if re.search(r"\s|:$", argument) else argument
    if not occurrences:
        first = next(_LISTED_FLAG.finditer(text))
        return f"{text[: first.start()]}{first[1]}{item}\n{text[first.start() :]}"
    first = occurrences[0]
    return f"{text[: first.start()]}{first[1]}{item}\n{re.sub(pattern, '', text[first.end() :])}"


def _inline_flag(text: str, flag: Flag) -> str:
    """Correct a flag in a unit or in an environment file."""
    value = r"""(=("[^"\s]+"|'[^'\s]+'|[^\s"']*)| +(?![-$\\#])[^\s"']+)?"""
    pattern = re.compile(rf"(?<![\w-]){re.escape(flag.name)}(?![\w-]){value}")
    if flag.value is None:
        return re.sub(f"{pattern.pattern} ?", "", text)
    argument = f"{flag.name}={flag.value}"
    if pattern.search(text):
        return pattern.sub(lambda _: argument, text)
    place = re.search(r"""(?<=[="'\s])(?=--\w)|(?<=_ARGS=")""", text)
    if not place:
        raise ValueError(f"it has no place for {flag.name}")
    return f"{text[: place.start()]}{argument} {text[place.start() :]}"


def _toml_field(text: str, field: Field) -> str:
    """Edit the lines of one setting. tomlkit deletes the comments that follow a removed table."""
    lines, table, place = split_lines(text), "", 0
    parent, _, name = field.path.rpartition(".")
    if isinstance(field.value, dict):
        raise ValueError(f"it lacks the whole table {field.path}")  # noqa: TRY004 - as below
    setting = [] if field.value is ABSENT else [f"{name} = {json.dumps(field.value)}"]
    for number, line in enumerate(lines):
        if header := _table_name(line):
            table = header
            place = number + 1 if table == parent else place
        elif table == parent and line.partition("=")[0].strip(" \t\"'") == name:
            lines[number : _toml_end(lines, number)] = [_indent(line) + s for s in setting]
            return "\n".join(_without_empty_tables(lines, field.path)) + "\n"
    if parent and not place:
        raise ValueError(f"it has no table {parent}")
    return "\n".join([*lines[:place], *setting, *lines[place:]]) + "\n"


def _table_name(line: str) -> str:
    header = _TOML_TABLE.fullmatch(line)
    return re.sub(r"""["'\s]""", "", header[1]) if header else ""


def _without_empty_tables(lines: list[str], path: str) -> list[str]:
    """Remove the parents of a field that are empty now. Even an empty table is a setting."""
    kept: list[str] = []
    following = ""  # the next line that is not blank or a comment
    for line in reversed(lines):
        table, next_table = _table_name(line), _table_name(following)
        is_empty = not following or (next_table and not next_table.startswith(f"{table}."))
        if table and path.startswith(f"{table}.") and is_empty:
            continue
        kept.append(line)
        following = line if line.strip("# \t\r") else following
    return kept[::-1]


def _toml_end(lines: list[str], start: int) -> int:
    """Return the index of the line after a setting, whose value may have several lines."""
    for end in range(start + 1, len(lines)):
        with suppress(tomllib.TOMLDecodeError):
            tomllib.loads("\n".join(lines[start:end]) + "\n")
            return end
    return len(lines)


def _indent(line: str) -> str:
    return line.removesuffix(line.lstrip())


def _lines(text: str, correction: Lines) -> str:
    lines = split_lines(text)
    numbers = [n for n, line in enumerate(lines) if line.strip()[:1] not in {"", "#"}]
    content = [lines[number].strip() for number in numbers]
    context = [correction.after] if correction.after else []
    wanted = [*context, *correction.actual]
    if not wanted:
        return "\n".join([*correction.expected, *lines]) + "\n"
    matches = [i for i in range(len(content)) if content[i : i + len(wanted)] == wanted]
    if len(matches) != 1:
        raise ValueError(f"it has {len(matches)} lines like `{wanted[-1]}`")
    matched = numbers[matches[0] : matches[0] + len(wanted)]
    replaced = matched[len(context) :]
    start = replaced[0] if replaced else matched[0] + 1
    indent = _indent(lines[(replaced or matched)[0]])
    rest = [line for number, line in enumerate(lines) if number >= start and number not in replaced]
    return "\n".join([*lines[:start], *(indent + x for x in correction.expected), *rest]) + "\n"


def _mount(manifest: str, text: str, path: str) -> str:
    container = read_manifest(manifest, text).containers[0]
    if not container.get("volumeMounts"):
        raise ValueError("it has no volumeMounts")
    name = "file-" + "-".join(re.findall(r"[a-z\d]+", posixpath.basename(path).lower()[:50]))
    if re.search(rf"(?m)name: {name}$", text):
        raise ValueError(f"it already has a volume with the name {name}")
    mount = {"mountPath": path, "name": name, "readOnly": True}
    volume = {"hostPath": {"path": path, "type": "File"}, "name": name}
    mount_field = f"spec.containers.{container.get('name')}.volumeMounts.{name}"
    text = yaml_fields.set_field(text, mount_field, mount)
    return yaml_fields.set_field(text, f"spec.volumes.{name}", volume)
