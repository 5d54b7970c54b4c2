"""Writes the JUnit XML reports of `labtool verify`, `etcd check` and `etcd drill`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from xml.etree import ElementTree as ET

# XML 1.0, section 2.2, forbids other control characters, even if they are escaped.
_NOT_XML = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


@dataclass(frozen=True, slots=True)
class Case:
    """A JUnit test case. It passed if `failure` and `skipped` are empty."""

    classname: str
    name: str
    failure: str = ""
    detail: str = ""
    skipped: str = ""
    seconds: float = 0.0


def suite(
    name: str, cases: Sequence[Case], seconds: float = 0.0, timestamp: str = "", errors: str = ""
) -> ET.Element:
    """Return a `testsuite` element. It omits `timestamp` and `errors` if they are empty."""
    attributes = {
        "name": name,
        "timestamp": timestamp,
        "tests": str(len(cases)),
        "failures": str(sum(bool(case.failure) for case in cases)),
        "errors": errors,
        "skipped": str(sum(bool(case.skipped) for case in cases)),
        "time": f"{seconds:.3f}",
    }
    root = ET.Element("testsuite", {key: value for key, value in attributes.items() if value})
    for case in cases:
        element = ET.SubElement(
            root, "testcase", classname=case.classname, name=case.name, time=f"{case.seconds:.3f}"
        )
        if case.failure:
            failure = ET.SubElement(element, "failure", message=case.failure, type="CheckFailed")
            failure.text = case.detail
        if case.skipped:
            ET.SubElement(element, "skipped", message=case.skipped)
        elif case.detail and not case.failure:
            ET.SubElement(element, "system-out").text = case.detail
    return root


def render(root: ET.Element) -> str:
    """Return the XML document for a `testsuite` or `testsuites` element."""
    ET.indent(root)
    text = _NOT_XML.sub("?", ET.tostring(root, "unicode"))
    return f'<?xml version="1.0" encoding="utf-8"?>\n{text}\n'
