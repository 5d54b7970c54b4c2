"""Parses kind's kubeadm patches, in both of their formats, into one representation."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Any

from labtool.model.spec.kind_translation import Field, Translation
from labtool.model.spec.validation_errors import record_positions

_MAX_DEPTH = 20  # of the path of a JSON patch


@dataclass(frozen=True, slots=True)
class Patch:
    """The fields that a patch sets in one of kubeadm's documents.

    Attributes:
        source: the path of the patch in the file.
        kind: the document that it patches, such as ClusterConfiguration.
        appends: whether its lists extend the earlier ones, instead of replacing them.
    """

    source: Field
    kind: str
    fields: dict[str, Any]
    appends: bool = False


def from_document(source: Field, document: dict[Any, Any]) -> Patch:
    """Return a patch that sets all fields of a document."""
    fields = {k: v for k, v in document.items() if k not in ("kind", "apiVersion", "metadata")}
    return Patch(source, str(document.get("kind", "")), fields)


def merge_patches(result: Translation, source: Field, text: str) -> Iterator[Patch]:
    """Parse an item of `kubeadmConfigPatches`.

    kind skips a patch whose apiVersion differs from the one that it generates. That depends on the
    versions of kind and Kubernetes, so labtool applies the patch in any case.
    """
    for index, document in enumerate(_parse(result, source, text)):
        if isinstance(document, dict):
            yield from_document((*source, f"#{index}"), document)
        else:
            result.reject(source, "a patch must be a YAML mapping with a kind")


def json_patches(result: Translation, source: Field, kind: str, text: str) -> Iterator[Patch]:
    """Parse an item of `kubeadmConfigPatchesJSON6902`."""
    # A document that is not a list counts as one invalid operation.
    lists = (item if isinstance(item, list) else [None] for item in _parse(result, source, text))
    for index, operation in enumerate(chain.from_iterable(lists)):
        if patch := _from_operation((*source, f"#{index}"), kind, operation):
            yield patch
        else:
            result.reject(
                source, "only add and replace operations without list indexes are supported"
            )


def _from_operation(source: Field, kind: str, operation: Any) -> Patch | None:
    """Convert `{op: add, path: /a/b, value: 1}` to `{a: {b: 1}}`. Return None if unsupported."""
    match operation:
        case {"op": "add" | "replace", "path": str(path), "value": value}:
            # Decode the JSON Pointer (RFC 6901). A final "-" means the end of a list.
            keys = [key.replace("~1", "/").replace("~0", "~") for key in path.split("/")[1:]]
        case _:
            return None
    appends = keys[-1:] == ["-"]
    if appends:
        keys.pop()
    has_list_index = any(key.isdecimal() for key in keys)
    if not keys or len(keys) >= _MAX_DEPTH or has_list_index:
        return None
    fields: Any = [value] if appends else value
    for key in reversed(keys):
        fields = {key: fields}
    return Patch(source, kind, fields, appends)


def _parse(result: Translation, source: Field, text: str) -> Iterator[Any]:
    for root, value in result.parse(source, text, "patch"):
        for duplicate in record_positions(root, (), {}):
            result.warn(source, f"in the patch at {duplicate}; the last one applies")
        yield value
