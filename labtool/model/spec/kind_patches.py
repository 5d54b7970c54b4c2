"""Parses kind's kubeadm patches, in both of their formats, into one representation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import yaml

from labtool.model.spec import yaml_file
from labtool.model.spec.kind_translation import Field, Translation
from labtool.model.spec.validation_errors import record_positions


@dataclass(frozen=True, slots=True)
class Patch:
    """The fields that a patch sets in one of kubeadm's documents.

    Attributes:
        source: the path of the patch in the kind file, for messages.
        kind: the document that it patches, such as ClusterConfiguration.
        appends: whether its lists extend the earlier ones, instead of replacing them.
    """

    source: Field
    kind: str
    fields: dict[str, Any]
    appends: bool = False


def merge_patches(result: Translation, source: Field, text: str) -> Iterator[Patch]:
    """Parse an item of `kubeadmConfigPatches`.

    kind skips a patch whose apiVersion differs from the one that it generates. That depends on the
    versions of kind and Kubernetes, so labtool applies the patch in any case.
    """
    for part in re.split(r"^---[ \t]*$", text, flags=re.MULTILINE):
        document = _parse(result, source, part)
        if isinstance(document, dict):
            header = ("kind", "apiVersion", "metadata")
            fields = {key: value for key, value in document.items() if key not in header}
            yield Patch(source, str(document.get("kind", "")), fields)
        elif document is not None:
            result.reject(source, "a patch must be a YAML mapping with a kind")


def json_patches(result: Translation, source: Field, kind: str, text: str) -> Iterator[Patch]:
    """Parse an item of `kubeadmConfigPatchesJSON6902`."""
    operations = _parse(result, source, text) or []
    for operation in operations if isinstance(operations, list) else [None]:
        match operation:
            case {"op": "add" | "replace", "path": str(path), "value": value}:
                # Decode the JSON Pointer (RFC 6901). A final "-" means the end of a list.
                keys = [k.replace("~1", "/").replace("~0", "~") for k in path.split("/")[1:]]
                appends = keys[-1:] == ["-"]
                if appends:
                    keys, value = keys[:-1], [value]
                if keys and not any(key.isdecimal() for key in keys):
                    for key in reversed(keys):
                        value = {key: value}
                    yield Patch(source, kind, value, appends)
                    continue
        result.reject(source, "only add and replace operations without list indexes are supported")


def _parse(result: Translation, source: Field, text: str) -> Any:
    try:
        root, value = yaml_file.parse(text)
    except ValueError as error:
        result.reject(source, f"invalid YAML in the patch: {error}")
        return None
    for duplicate in record_positions(root, (), {}) if isinstance(root, yaml.MappingNode) else ():
        result.warn(source, f"in the patch at {duplicate}; the last one applies")
    return value
