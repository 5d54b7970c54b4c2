"""Reads user-written YAML in any common encoding, without implicit type conversions."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, TypeAlias

import yaml

from labtool.model.spec.text_file import TextFile

_MAX_KIB = 256
_MAX_DEPTH = 50
_CHARACTERS_PER_VALUE = 64
# A document's node tree, which has positions, and its values.
Document: TypeAlias = tuple[Any, Any]


@dataclass
class Limit:
    """The size limit that a file shares with the documents that are embedded in it."""

    values: int = 100_000
    line_length: int = _MAX_KIB * 1024
    used: int = 0

    def add(self, count: int) -> None:
        """Count keys and values. Raises ValueError at the limit."""
        self.used += count
        if self.used > self.values:
            raise ValueError(f"the file expands to more than {self.values} keys and values")


class _Loader(yaml.SafeLoader):
    """A loader that keeps numbers and dates as strings.

    YAML 1.1 would read the version `1.30` as 1.3, the password `0123` as 83, and `1:30` as 90.
    Numeric fields parse the string themselves.
    """

    def construct_verbatim(self, node: yaml.ScalarNode) -> str:
        """Return the scalar's text unchanged."""
        return str(self.construct_scalar(node))


for _kind in ("int", "float", "timestamp"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_kind}", _Loader.construct_verbatim)


class _ManifestLoader(yaml.SafeLoader):
    """A loader that keeps only dates as strings."""


_ManifestLoader.add_constructor("tag:yaml.org,2002:timestamp", lambda _, node: node.value)


def read(path: Path) -> tuple[yaml.Node | None, Any]:
    """Return a file's node tree, which has positions, and its values. Both are None if empty.

    Raises:
        ValueError: the file is unreadable, or is not text or valid YAML.
    """
    return parse(read_text(path))


def read_text(path: Path) -> str:
    """Decode a configuration file of limited size. Raises ValueError, like `read`."""
    try:
        with path.open("rb") as file:
            return _text(file)
    except OSError as error:
        raise ValueError(f"cannot read the file: {error.strerror}") from error


def parse(text: str) -> Document:
    """Parse text like `read` parses a file."""
    return single(parse_all(text))


def single(documents: list[Document]) -> Document:
    """Return the only document. Raises ValueError if there are several."""
    first, *others = documents or [(None, None)]
    if others:
        line = others[0][0].start_mark.line + 1
        raise ValueError(f"{line}:1: expected one YAML document, but found another document")
    return first


def parse_all(
    text: str, limit: Limit | None = None, loader: type[yaml.SafeLoader] = _Loader
) -> list[Document]:
    """Return the documents that are not empty. Raises ValueError, like `read`."""
    with _translate_errors(text):
        composer = _Composer(text, limit or Limit())
        roots = [composer.get_node() for _ in iter(composer.check_node, False)]  # noqa: FBT003
        # Parse the text a second time, because constructing values modifies the nodes.
        documents = zip(roots, yaml.load_all(text, loader), strict=True)
        return [(root, values) for root, values in documents if values is not None]


def read_manifests(file: IO[bytes]) -> list[Any]:
    """Parse a Kubernetes manifest in YAML or JSON into documents, with kubectl's typing.

    Raises:
        ValueError: it is too large, or is not text or YAML.
    """
    text = _text(file)
    with _translate_errors(text), suppress(ValueError):
        return [json.loads(text)]  # JSON may be indented with tabs, which YAML rejects
    return [values for _, values in parse_all(text, loader=_ManifestLoader)]


def _text(file: IO[bytes]) -> str:
    data = file.read(_MAX_KIB * 1024 + 1)
    if len(data) > _MAX_KIB * 1024:
        raise ValueError(f"the file is larger than {_MAX_KIB} KiB")
    return TextFile.decode(data).text


@contextmanager
def _translate_errors(text: str) -> Iterator[None]:
    try:
        yield
    except yaml.YAMLError as error:
        raise ValueError(_format_error(error, text)) from error
    except RecursionError as error:
        raise ValueError("the YAML is nested too deeply, or an alias refers to itself") from error


class _Composer(yaml.SafeLoader):
    """Builds node trees, and stops at the limit. An alias counts as what it refers to."""

    def __init__(self, text: str, limit: Limit) -> None:
        super().__init__(text)
        self.limit = limit
        self.sizes: dict[yaml.Node, int] = {}

    def compose_node(self, parent: yaml.Node | None, index: int) -> Any:
        if self.flow_level > _MAX_DEPTH:
            raise RecursionError
        before = self.limit.used
        node: Any = super().compose_node(parent, index)
        if node.end_mark is None:  # an alias within its own anchor
            raise RecursionError
        text = node.value if isinstance(node, yaml.ScalarNode) else ""
        if max(map(len, text.split("\n"))) > self.limit.line_length:
            problem = f"the value is longer than {self.limit.line_length} characters"
            raise yaml.MarkedYAMLError(problem=problem, problem_mark=node.start_mark)
        self.limit.add(self.sizes.get(node, 1 + len(text) // _CHARACTERS_PER_VALUE))
        self.sizes[node] = self.limit.used - before
        return node


def _format_error(error: yaml.YAMLError, text: str) -> str:
    """Format a YAML error with its position and a hint about invisible characters."""
    if not isinstance(error, yaml.MarkedYAMLError) or error.problem_mark is None:
        return " ".join(str(error).split())
    row, column = error.problem_mark.line, error.problem_mark.column
    # The parser may report the error one line too late.
    context = "".join(text.splitlines()[max(row - 1, 0) : row + 1])
    hints = {
        "\t": "; found a tab: indent YAML with spaces",
        "\u00a0": "; found a no-break space (copied from a web page?): use a regular space",
    }
    hint = next((advice for character, advice in hints.items() if character in context), "")
    return f"{row + 1}:{column + 1}: {error.problem or 'invalid YAML'}{hint}"
