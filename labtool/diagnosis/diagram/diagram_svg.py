"""Draws a lab's components and their connections as a standalone SVG image.

`labtool diagram` writes the image, and the web UI shows it. layout.py computes the coordinates.
"""

from __future__ import annotations

import functools
import math

import jinja2

from labtool import markup
from labtool.console import without_controls
from labtool.diagnosis.diagram.diagram_text import watch_list
from labtool.diagnosis.diagram.layout import Layout, Point, kind_of
from labtool.diagnosis.diagram.snapshot import LinkState, Snapshot

_CORNER_RADIUS = 7


def as_svg(snapshot: Snapshot) -> str:
    """Draw a snapshot."""
    # Draw missing (red) connections first, so that working ones cover the segments that they share.
    links = sorted(
        (link for link in snapshot.connections if link.target_node or link.state != LinkState.IDLE),
        key=lambda link: link.state is not LinkState.MISSING,
    )
    svg = _template().render(snapshot=snapshot, layout=Layout(snapshot), links=links)
    return without_controls(svg)  # XML cannot represent them, and a user name can contain them


@functools.cache
def _template() -> jinja2.Template:
    environment = markup.environment(__file__).overlay(keep_trailing_newline=True)
    environment.filters |= {"kind": kind_of, "path": _path, "watch_list": watch_list}
    return environment.get_template("diagram.svg.j2")


def _path(points: list[Point]) -> str:
    """Return SVG path data through the points, with rounded corners."""
    points = list(dict.fromkeys(points))
    commands = [f"M{_pair(points[0])}"]
    for before, corner, after in zip(points, points[1:], points[2:], strict=False):
        commands.append(f"L{_towards(corner, before)}Q{_pair(corner)} {_towards(corner, after)}")
    return "".join([*commands, f"L{_pair(points[-1])}"])


def _towards(start: Point, end: Point) -> str:
    """Format the point one corner radius from `start` towards `end`, but at most halfway."""
    fraction = min(_CORNER_RADIUS / math.dist(start, end), 0.5)
    return _pair(
        (start[0] + (end[0] - start[0]) * fraction, start[1] + (end[1] - start[1]) * fraction)
    )


def _pair(point: Point) -> str:
    return f"{point[0]:g},{point[1]:g}"
