"""Parses configuration files, and lists the settings in which two versions of one differ.

For example, `edits({"maxPods": 110}, {"maxPods": 5})` yields `Edit("maxPods", "110", "5")`.
Mappings are compared by field, flags by name, and any other text by line.
"""

from __future__ import annotations

import difflib
import functools
import itertools
import json
import re
import tomllib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

import yaml

from labtool.diagnosis.drift.objects import changed_fields
from labtool.diagnosis.facts.corrections import Correction, Field, Flag, Lines
from labtool.model.merge import ABSENT, by_name
from labtool.node_scripts.object_redaction import redact_object
from labtool.node_scripts.redaction import MARK, redact_variable

_MAX_C_DEPTH = 2000
_MAX_VALUE, _CONTEXT = 110, 40
# The length of names such as `version`, which appear in unrelated errors.
_PLAIN_WORD = 8
# The errors about these settings do not name them.
_EFFECTS = {
    "--authorization-(mode|config)": ("forbidden",),
    "--client-ca-file|--service-account-(issuer|key|signing)|--api-audiences": (
        "Unauthorized",
        "bearer token",
    ),
    "--allow-privileged": ("disallowed by cluster policy",),
    "--anonymous-auth": ("statuscode: 401",),
    "--allocate-node-cidrs": ("pod cidr",),
    "serverTLSBootstrap|--rotate-server-certificates": ("kubelet-serving",),
    r"^(?!.*\w:53\b).*forward \. ": ("plugin/loop",),
    "`ready": ("8181/ready",),
    "`health": ("8080/health",),
    "--kubelet-certificate-authority": ("x509:",),
    "limits.memory": ("OOMKilled", "memory limit"),
    "(?i)https?_proxy": ("proxyconnect",),
    "maxPods|--max-pods": ("Too many pods", "enough resource: pods"),
    "(?i)eviction.?(hard|soft)": ("has disk pressure", "has insufficient"),
    "disabled_plugins": ("unknown service",),
}
# What messages omit from a field's path, such as `spec.containers.etcd.`.
_LONG_PREFIX = re.compile(
    r"^spec\.(template\.spec\.)?(containers\.[^.]+\.)?|^plugins\.io\.containerd\.\w+\.v\d\.\w+\."
)
# The end of a path to variables or headers: `env`, `env.TOKEN` or `env.TOKEN.value`.
_NAMED_VALUE = re.compile(r"\b(?P<list>env|httpHeaders)(\.(?P<name>.+?))?(?P<value>\.value)?$")
_CRI_O_TOML = re.compile(r"/etc/(crio|containers)/.*\.conf")
# A value does not include the separator that `_hunk` puts between lines.
_FLAG = re.compile(r"--[\w-]+(?:=(?:(?!; )[^\s\"'])*)?")


class InvalidFileError(ValueError):
    """A file cannot be used. The message completes the sentence "The file …"."""


def is_toml(path: str) -> bool:
    """Return whether a file is TOML."""
    return path.endswith(".toml") or bool(_CRI_O_TOML.fullmatch(path))


@functools.lru_cache  # several findings read each file, and most nodes have the same
def parse(path: str, text: str) -> Any:
    """Parse a YAML, JSON or TOML file by its extension. Return any other file's text.

    The result is shared between callers, which must not change it.
    """
    try:
        if is_toml(path):
            return tomllib.loads(text)
        if path.endswith((".json", ".conflist")):
            return json.loads(text)
        if path.endswith((".yaml", ".yml")):
            return _first_document(text)
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise InvalidFileError(f"is not valid YAML: {error.problem} (line {line})") from error
    except (ValueError, KeyError, AttributeError, yaml.YAMLError, RecursionError) as error:
        raise InvalidFileError(f"cannot be parsed: {error}") from error
    return f"{text}\n"


def _first_document(text: str) -> Any:
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    # Aliases can expand without limit, and deep nesting overflows the stack of the C loader.
    if re.search(r"[\s,:?\[{\ufeff]\*[\w-]", text) or sum(map(text.count, "[{?-")) > _MAX_C_DEPTH:
        loader = _WithoutAliases
    return next((d for d in yaml.load_all(text, loader) if d is not None), None)


def mapping(text: str) -> dict[str, Any]:
    """Parse a YAML mapping. Any other text gives an empty one."""
    with suppress(InvalidFileError):
        if isinstance(content := parse("text.yaml", text), dict):
            return content
    return {}


class _WithoutAliases(yaml.SafeLoader):
    """Reads each alias as its name."""

    def compose_node(self, parent: Any, index: Any) -> Any:
        if self.check_event(yaml.AliasEvent):
            return yaml.ScalarNode("tag:yaml.org,2002:str", f"*{self.get_event().anchor}")  # type: ignore[no-untyped-call]
        return super().compose_node(parent, index)


@dataclass(frozen=True, slots=True)
class Edit:
    """One changed setting. `old` or `new` is empty if it was added or removed.

    `undo` is the correction that gives it its old value, if there is one.
    """

    name: str
    old: str
    new: str
    undo: Correction | None = field(default=None, compare=False)

    def describe(self, where: str) -> str:
        """Return a sentence about the edit of the file or object `where`."""
        common = common_prefix_length(self.old, self.new)
        # Skip a long common beginning, so that the difference is not cut off.
        start = common - _CONTEXT if common > _MAX_VALUE - _CONTEXT else 0
        old, new = (_excerpt(value, start) for value in (self.old, self.new))
        if old == new == MARK:
            return f"{self.name} in {where} was changed"
        if old and new:
            return f"{self.name or 'a line'} in {where} was changed from {old} to {new}"
        setting = f"{self.name}: {old or new}" if self.name else old or new
        return f"{setting} was added to {where}" if new else f"{setting} was removed from {where}"

    @property
    def terms(self) -> tuple[str, ...]:
        """The words that an error about this edit is likely to contain."""
        old, new = (re.findall(r"[\w./:@-]+", value) for value in (self.old, self.new))
        words = [word for word in new if word not in old]
        if not words:  # of a removed setting, only its name or a path is distinctive
            words = [word for word in old if word.startswith(("/", "--"))]
        # A client that fails may still ask for the former name, such as a DNS zone.
        words += [w for w in old if new and w not in new and re.search(r"[a-z]\.[a-z]", w)]
        effects = [
            terms
            for name, terms in _EFFECTS.items()
            if re.search(name, f"{self.name} {self.new or self.old}")
        ]
        names = [n for n in self.name.split(".") if new or len(n) > _PLAIN_WORD]
        terms = (word.rpartition("://")[2].rstrip(":") for word in (*names, *words) if word != MARK)
        return (
            # An ordinary word, such as `address`, names a setting only if it is in quotes.
            *(f'"{term}"' if re.fullmatch("[A-Za-z][a-z]*", term) else term for term in terms),
            *itertools.chain(*effects),
            *([f"unknown flag: {self.new}"] if self.new.startswith("--") else []),
        )


def common_prefix_length(first: Sequence[str], second: Sequence[str]) -> int:
    """Return how many leading characters of two strings, or words of two lists, are equal."""
    shortest = min(len(first), len(second))
    return next((i for i in range(shortest) if first[i] != second[i]), shortest)


def _excerpt(value: str, start: int) -> str:
    end = start + _MAX_VALUE
    return f"{'…' if start else ''}{value[start:end]}{'…' if value[end:] else ''}"


def edits(old: Any, new: Any, prefix: str = "") -> Iterator[Edit]:
    """Yield the differences between two parsed files or fields."""
    if old == new:
        return
    for path, before, after in changed_fields(_whole_lists(old), _whole_lists(new), prefix):
        yield from _field_edits(path, _redacted(path, before), _redacted(path, after))


def _field_edits(path: str, before: Any, after: Any) -> Iterator[Edit]:
    """Describe a changed field in the way that suits its type."""
    old, new = (None if value is ABSENT else value for value in (before, after))
    texts = [value for value in (old, new) if isinstance(value, str)]
    if any("\n" in text for text in texts):
        yield from _text_edits(str(old or ""), str(new or ""))
    elif any(text.startswith("--") for text in texts):
        yield _flag_edit(str(old or ""), str(new or ""))
    elif before is ABSENT:
        yield from _added_field_edits(path, after)
    elif isinstance(before, list) and isinstance(after, list):
        yield from _list_field_edits(path, before, after)
    else:
        yield from _value_edits(path, before, after)


def _added_field_edits(path: str, value: Any) -> Iterator[Edit]:
    """Describe each added variable or setting separately, but a volume as a whole."""
    if path.endswith(".env") and isinstance(value, list) and by_name(value):
        yield from (added_variable(v, f"{path}.{name}") for name, v in by_name(value).items())
    elif isinstance(value, dict) and value.keys() == {"name", "value"}:
        yield added_variable(value, path)
    elif isinstance(value, dict) and value and "volume" not in path:
        yield from edits({}, value, path)
    else:
        yield from _value_edits(path, ABSENT, value)


def _list_field_edits(path: str, before: list[Any], after: list[Any]) -> Iterator[Edit]:
    if _has_flags(before):
        yield from _text_edits("\n".join(map(str, before)), "\n".join(map(str, after)))
    elif before and after:
        undo = Field(path, before)
        yield from (replace(edit, undo=undo) for edit in _list_edits(before, after, path))
    else:
        yield from _value_edits(path, before, after)


def _value_edits(path: str, before: Any, after: Any) -> Iterator[Edit]:
    old, new = (None if value is ABSENT else value for value in (before, after))
    # An empty list or mapping means the same as none, but false and an added "" do not.
    if old or new or False in (old, new) or (old, new) == (None, ""):
        yield Edit(_LONG_PREFIX.sub("", path), _show(old), _show(new), Field(path, before))


def added_variable(variable: dict[str, Any], path: str) -> Edit:
    """Return the edit that adds a variable to a container. Only a harmless value is shown."""
    name = str(variable["name"])
    value = redact_variable(name, str(variable.get("value", "")))
    text = f"the variable {name}" if value == MARK else f"the variable {name}={value}"
    return Edit("", "", text, Field(path, ABSENT))


def _redacted(path: str, value: Any) -> Any:
    """Return a changed field without the values of the variables and headers in it."""
    named = _NAMED_VALUE.search(path)
    if not named or value is ABSENT or value is None:
        return redact_object(value)
    if named["value"]:
        return redact_object({"name": named["name"], "value": value}, named["list"])["value"]
    return redact_object(value, named["list"])


def _list_edits(old: list[Any], new: list[Any], path: str) -> Iterator[Edit]:
    """Yield the items that differ, or both lists if only their order does."""
    removed = [item for item in old if item not in new]
    added = [item for item in new if item not in old]
    name = _LONG_PREFIX.sub("", path)
    if len(removed) == len(added) == 1:
        yield from edits(removed[0], added[0], path)
    elif removed or added:
        yield Edit(name, _show(removed or None), _show(added or None))
    else:
        yield Edit(name, _show(old), _show(new))


def _whole_lists(value: Any) -> Any:
    """Turn lists of plain values into tuples, which `changed_fields` compares as one value."""
    if isinstance(value, dict):
        return {key: _whole_lists(item) for key, item in value.items()}
    if not isinstance(value, list) or _has_flags(value):
        return value
    is_plain = not any(isinstance(item, dict) for item in value)
    return tuple(value) if is_plain else [_whole_lists(item) for item in value]


def _has_flags(items: list[Any]) -> bool:
    return any(str(item).startswith("--") for item in items)


def _show(value: Any) -> str:
    if value is None:
        return ""
    return (
        value if value and isinstance(value, str) else json.dumps(value, default=str, skipkeys=True)
    )


def _flag_edit(old: str, new: str) -> Edit:
    name = (new or old).partition("=")[0]
    _, equals, old_value = old.partition("=")
    undo = Flag(name, (old_value if equals else "true") if old else None)
    if not (old and new):
        return Edit("", old, new, undo)
    return Edit(name, old_value or '""', new.partition("=")[2] or '""', undo)


def _hunk(lines: list[str], start: int, end: int) -> str:
    """Join changed lines. A block ends with its own brace, which a diff may put first instead."""
    if start < end < len(lines) and lines[start] == lines[end] == "}":
        start, end = start + 1, end + 1
    return "; ".join(lines[start:end])


def _flags_by_name(text: str) -> dict[str, str]:
    return {flag.partition("=")[0]: flag for flag in _FLAG.findall(text)}


def _unchanged_flags(before: list[str], after: list[str]) -> set[str]:
    """Return the flags that have the same values in both texts, even if on other lines."""
    old, new = (_FLAG.findall("\n".join(lines)) for lines in (before, after))
    return {
        name
        for name in _flags_by_name(" ".join(old))
        if [flag for flag in old if flag.partition("=")[0] == name]
        == [flag for flag in new if flag.partition("=")[0] == name]
    }


def _text_edits(old: str, new: str) -> Iterator[Edit]:
    before, after = (
        [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
        for text in (old, new)
    )
    matcher = difflib.SequenceMatcher(None, before, after, autojunk=False)
    unchanged = _unchanged_flags(before, after)
    for tag, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        removed = _hunk(before, old_start, old_end)
        added = _hunk(after, new_start, new_end)
        old_flags, new_flags = _flags_by_name(removed), _flags_by_name(added)
        if old_flags != new_flags:
            for name in old_flags | new_flags:
                if old_flags.get(name) != new_flags.get(name) and name not in unchanged:
                    yield _flag_edit(old_flags.get(name, ""), new_flags.get(name, ""))
        elif tag != "equal":
            actual, expected = tuple(after[new_start:new_end]), tuple(before[old_start:old_end])
            undo = Lines(actual, expected, after[new_start - 1] if new_start else "")
            yield Edit("", removed and f"`{removed}`", added and f"`{added}`", undo)
