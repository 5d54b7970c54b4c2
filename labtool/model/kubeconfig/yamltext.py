"""Edits individual entries of a YAML file as text, preserving all other bytes.

The parser only supplies the offsets of each node. An edit replaces the text between two offsets,
and parses the result again. JSON is handled as flow-style YAML.

For example, `put(section="users", name="lab", body_key="user", values={"token": "new"})`:

    users:  # mine             users:  # mine
    - name: lab          ->    - name: lab
      user:                      user:
        token: old                 token: new

`kubectl config` deletes all comments. ruamel.yaml 0.19 deletes the comments after a removed entry,
keeps the first of two duplicate keys (kubectl uses the last), and rejects tabs between tokens.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

# Prefer libyaml: like kubectl's parser (a port of it), it accepts tabs that PyYAML rejects.
_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_STR = "tag:yaml.org,2002:str"
_NULL = "tag:yaml.org,2002:null"
# Strings that may be safe without quotes. `_scalar` also excludes keywords such as `true`.
_PLAIN = re.compile(r"[A-Za-z][\w./:+=@-]*[\w/+=]", re.ASCII)
_BREAK = re.compile(r"\r\n|\n|\r")
_LINE_START = r"(?<![^\r\n])"


def _scalar(text: str) -> str:
    """Format a string, quoting it if YAML 1.1 or 1.2 (kubectl) would parse it differently."""
    loader: Any = yaml.SafeLoader("")
    plain = _PLAIN.fullmatch(text) and loader.resolve(ScalarNode, text, (True, False)) == _STR
    return text if plain else json.dumps(text, ensure_ascii=False)


def _find_pair(mapping: Node | None, key: str) -> tuple[Node, Node] | None:
    """Return a key node and its value. For duplicate keys the last wins, as in kubectl."""
    pairs = mapping.value if isinstance(mapping, MappingNode) else []
    return next((pair for pair in reversed(pairs) if pair[0].value == key), None)


def _value(mapping: Node | None, key: str) -> Node | None:
    pair = _find_pair(mapping, key)
    return pair[1] if pair else None


def _text(mapping: Node | None, key: str) -> str:
    value = _value(mapping, key)
    return str(value.value) if isinstance(value, ScalarNode) else ""


def _flow_span(items: SequenceNode, index: int) -> tuple[int, int]:
    """Return the offsets of an item of `[a, b]`, with the comma after it, or else before it."""
    item = items.value[index]
    if index < len(items.value) - 1:
        return item.start_mark.index, items.value[index + 1].start_mark.index
    if index > 0:
        return items.value[index - 1].end_mark.index, item.end_mark.index
    return item.start_mark.index, item.end_mark.index


def _content(node: Node) -> Any:
    """Return a node's content without its position. Scalars keep their exact text."""
    if isinstance(node, MappingNode):
        return tuple((_content(key), _content(value)) for key, value in node.value)
    if isinstance(node, SequenceNode):
        return tuple(_content(item) for item in node.value)
    return node.tag, node.value


@dataclass(slots=True)
class Document:
    """The first document of a YAML file: a mapping whose lists contain named entries.

    Raises:
        yaml.YAMLError: the text is not valid YAML, or an edit would make it invalid.
        ValueError: the top level is not a mapping, or an entry cannot be edited in place.
    """

    text: str
    root: MappingNode = field(init=False)

    def __post_init__(self) -> None:
        self._parse()

    def _parse(self) -> None:
        loader = _LOADER(self.text)
        root = loader.get_node() if loader.check_node() else None
        if not isinstance(root, MappingNode):
            raise ValueError("the top level is not a mapping")  # noqa: TRY004 - bad input
        self.root = root

    # Reading

    def scalar(self, key: str) -> str:
        """Return a top-level scalar, or "" if it is missing."""
        return _text(self.root, key)

    def names(self, section: str) -> list[str]:
        """Return the names of the entries in a list."""
        return [_text(item, "name") for item in self._items(section)]

    def fields(self, section: str, name: str, body_key: str) -> dict[str, str] | None:
        """Return the scalars in an entry's body, or None if the entry does not exist."""
        mapping = _value(self._entry(section, name), body_key)
        if not isinstance(mapping, MappingNode):
            return None
        scalars = ((k, v) for k, v in mapping.value if isinstance(v, ScalarNode))
        return {k.value: "" if v.tag == _NULL else v.value for k, v in scalars}

    def content_except(self, name: str, key: str) -> dict[str, Any]:
        """Return the document's content, excluding entries called `name` and the scalar `key`."""
        content: dict[str, Any] = {}
        lists: dict[str, list[Node]] = {}
        for section, value in self.root.value:
            if section.value == key:
                continue
            if isinstance(value, SequenceNode):
                lists[section.value] = value.value
            elif value.tag != _NULL:
                content[section.value] = _content(value)
        # An edit can create or empty a list, so an empty one must equal a missing one.
        for section, items in lists.items():
            content[section] = [_content(item) for item in items if _text(item, "name") != name]
            if not content[section]:
                del content[section]
        return content

    # Editing

    def set_scalar(self, key: str, text: str) -> None:
        """Set a top-level scalar."""
        self._set(self.root, key, text)

    def put(self, section: str, name: str, body_key: str, values: Mapping[str, str]) -> None:
        """Set scalars in an entry's body, appending the entry to its list if it is new."""
        if self.fields(section, name, body_key) is None:
            self.drop(section, name)  # the entry may exist without a body
            self._append(section, body_key, values, name)
        for key, text in values.items():
            self._set(_value(self._entry(section, name), body_key), key, text)

    def drop(self, section: str, name: str) -> None:
        """Remove all entries with this name from a list."""
        while name in (names := self.names(section)):
            key, items = self._list(section)
            start, end = self._span(items, names.index(name))
            if len(names) == 1 and not items.flow_style:
                # Leave `users: []`, because a bare `users:` is null.
                colon = self.text.index(":", key.end_mark.index) + 1
                self._splice(colon, end, f" []{self.text[colon:start]}")
            else:
                self._splice(start, end, "")

    # Locating nodes in the text

    def _list(self, section: str) -> tuple[Node, SequenceNode]:
        """Return a section's key and list, or an empty list if the section is missing."""
        key, value = _find_pair(self.root, section) or (self.root, None)
        if isinstance(value, SequenceNode):
            return key, value
        if value and value.tag != _NULL:
            raise ValueError(f"{section} is not a list")
        return key, SequenceNode("", [])

    def _items(self, section: str) -> list[Node]:
        items: list[Node] = self._list(section)[1].value
        return items

    def _entry(self, section: str, name: str) -> Node | None:
        return next((i for i in self._items(section) if _text(i, "name") == name), None)

    def _span(self, items: SequenceNode, index: int) -> tuple[int, int]:
        """Return the start and end offsets of a list item, including its dash or one comma."""
        if items.flow_style:
            return _flow_span(items, index)
        column = items.start_mark.column
        first = items.start_mark.index - column
        # Each item of a block list starts with a dash at the indentation of the list.
        dash = re.compile(rf"{_LINE_START} {{{column}}}-(?=\s)")
        starts = [m.start() for m in dash.finditer(self.text, first, items.end_mark.index)]
        if len(starts) != len(items.value):
            raise ValueError("a list uses YAML syntax that cannot be edited in place")
        end = [*starts, items.end_mark.index][index + 1]
        return starts[index], self._block_end(starts[index], end, column)

    def _block_end(self, start: int, end: int, column: int) -> int:
        """Return the end offset of a block, excluding trailing blank lines and comments.

        The parser extends a block up to the next token.
        """
        lines = self.text[start:end].splitlines(keepends=True)
        while lines:
            stripped = lines[-1].lstrip()
            indent = len(lines[-1]) - len(stripped)
            is_outer_comment = stripped.startswith("#") and indent <= column
            if stripped and not is_outer_comment:
                break
            end -= len(lines.pop())
        return end

    # Modifying the text

    def _splice(self, start: int, end: int, new: str) -> None:
        self.text = self.text[:start] + new + self.text[end:]
        self._parse()

    def _insert(self, offset: int, lines: list[str], column: int) -> None:
        """Insert lines at the start of a line or at the end of the file, adding a missing EOL."""
        match = _BREAK.search(self.text)
        newline = match[0] if match else "\n"
        prefix = "" if self.text[:offset].endswith(("\r", "\n")) else newline
        self._splice(
            offset, offset, prefix + "".join(f"{' ' * column}{line}{newline}" for line in lines)
        )

    def _append_to_flow(self, node: MappingNode | SequenceNode, item: str) -> None:
        """Append to a flow collection, copying the whitespace before its first item."""
        close = node.end_mark.index - 1
        end = len(self.text[:close].rstrip())
        if not node.value:
            self._splice(close, close, item)
            return
        first = node.value[0]
        if isinstance(node, MappingNode):
            first, _ = first  # a key and its value
        before_first = self.text[: first.start_mark.index]
        space = before_first.removeprefix(before_first.rstrip())
        comma = "" if self.text[end - 1] == "," else ","
        self._splice(end, end, f"{comma}{space or ' '}{item}")

    def _set(self, mapping: Node | None, key: str, text: str) -> None:
        if not isinstance(mapping, MappingNode):
            raise ValueError(f"cannot set {key}")  # noqa: TRY004 - bad input
        existing = _value(mapping, key)
        new = json.dumps(text) if mapping.flow_style else _scalar(text)
        if existing is None and mapping.flow_style:
            self._append_to_flow(mapping, f"{json.dumps(key)}: {new}")
        elif existing is None:
            start, column = mapping.start_mark.index, mapping.start_mark.column
            offset = self._block_end(start, mapping.end_mark.index, column)
            self._insert(offset, [f"{key}: {new}"], column)
        elif not isinstance(existing, ScalarNode):
            raise ValueError(f"{key} is not a string")
        elif (existing.tag, existing.value) != (_STR, text):
            self._replace_scalar(existing, new)

    def _replace_scalar(self, old: ScalarNode, new: str) -> None:
        start, end = old.start_mark.index, old.end_mark.index
        if start == end:  # an empty value directly follows its colon
            new = f" {new}"
        # A block scalar (| or >) includes its final line break.
        if old.style in {"|", ">"} and (line_break := _BREAK.search(self.text, start, end)):
            new += line_break[0]
        self._splice(start, end, new)

    def _append(self, section: str, body_key: str, values: Mapping[str, str], name: str) -> None:
        """Append an entry to a list, matching the list's block or flow style."""
        items = self._list(section)[1]
        as_json = json.dumps({body_key: dict(values), "name": name})
        lines = [f"- {body_key}:", *(f"    {k}: {_scalar(v)}" for k, v in values.items())]
        lines.append(f"  name: {_scalar(name)}")
        if not items.value:
            self._start_list(section, f"[{as_json}]", lines)
        elif items.flow_style:
            self._append_to_flow(items, as_json)
        else:
            end = self._span(items, len(items.value) - 1)[1]
            self._insert(end, lines, items.start_mark.column)

    def _start_list(self, section: str, as_json: str, lines: list[str]) -> None:
        """Write the first entry of a missing or empty list."""
        pair = _find_pair(self.root, section)
        column = self.root.start_mark.column
        if pair and self.root.flow_style:  # {"users": []}
            _, empty = pair
            self._splice(empty.start_mark.index, empty.end_mark.index, as_json)
        elif pair:  # `users: []` loses its value, and the entry starts on the next line
            key, empty = pair
            colon = self.text.index(":", key.end_mark.index) + 1
            self._splice(colon, empty.end_mark.index, "")
            after = _BREAK.search(self.text, colon)
            self._insert(after.end() if after else len(self.text), lines, column)
        elif self.root.flow_style:
            self._append_to_flow(self.root, f"{json.dumps(section)}: {as_json}")
        else:
            end = self._block_end(0, self.root.end_mark.index, column)
            self._insert(end, [f"{section}:", *lines], column)
