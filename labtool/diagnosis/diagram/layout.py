"""Computes the coordinates of the SVG cluster diagram that `labtool diagram` draws.

Each node is a box (a "card") that contains a smaller box (a "chip") for each of its components.
Cards are arranged in horizontal tiers by node role. Connections of one kind share a "lane" in the
gaps between the cards, like the lines of a metro map, so their number does not affect readability.
"""

from __future__ import annotations

from dataclasses import dataclass

from labtool.diagnosis.diagram.snapshot import Connection, Instance, NodeState, Snapshot
from labtool.diagnosis.diagram.survey import API_SERVER, BALANCER, ETCD
from labtool.model.plan.components import Role

Point = tuple[float, float]
_TIERS = (Role.ETCD, Role.MASTER, Role.LOAD_BALANCER, Role.WORKER)
_CARD_WIDTH, _HEADER, _PADDING = 304, 46, 22
_CHIP_HEIGHT, _CHIP_GAP, _ARROW_GAP = 29, 6, 20
_GAP, _MARGIN, _LEGEND = 52, 34, 40
_BOTTOM_PADDING = 14
# How far a line reaches out from a chip if it has no target, and if that is in the same card.
_STUB_LENGTH, _LOOP_WIDTH = _PADDING + 8, 14
# A line of the kind "other" ends this far below the arrow from the load balancer.
_OTHER_SHIFT = 8
# A channel below a card is this many times as far from it as one above.
_BELOW_FACTOR = 1.6
# A line between etcd members: its distance from the middle of a chip, a card's side and its top.
_PEER_SHIFT, _PEER_LANE, _PEER_CHANNEL = 6, 14, 16
_COLUMNS, _MIN_WIDTH = 5, 1040
# For each kind of connection: the side of the cards on which its lane runs (-1 is left, 1 is
# right), and the lane's distance from the cards.
_LANES = {
    "raft": (1, 26),
    "storage": (-1, 18),
    "frontend": (-1, 13),
    "backend": (1, 13),
    "api": (-1, 22),
    "other": (1, 22),
}
# These components get a wider gap below their chip, for the arrow to the next chip.
_ABOVE_ARROW = {ETCD, "kubelet"}


@dataclass(frozen=True, slots=True)
class Box:
    """A rectangle."""

    x: float
    y: float
    width: float
    height: float

    @property
    def bottom(self) -> float:
        """The y of its lower edge."""
        return self.y + self.height

    def side(self, direction: int) -> Point:
        """Return the middle of the left (-1) or right (1) edge, or the centre (0)."""
        return self.x + self.width * (direction + 1) / 2, self.y + self.height / 2


def kind_of(link: Connection) -> str:
    """Return a connection's kind, which selects its lane and colour."""
    if link.target == ETCD and link.source in {ETCD, API_SERVER}:
        return "raft" if link.source == ETCD else "storage"
    if BALANCER in {link.source, link.target}:
        return "backend" if link.source == BALANCER else "frontend"
    direct = not link.service or link.source_node == link.target_node
    return "api" if link.target == API_SERVER and direct else "other"


class Layout:
    """The boxes of a snapshot's nodes (`cards`) and instances (`chips`)."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.cards: dict[str, Box] = {}
        self.chips: dict[tuple[str, str], Box] = {}
        tiers = [[node for node in snapshot.nodes if node.role == role] for role in _TIERS]
        etcd_nodes, masters, _, workers = tiers
        columns = max(len(etcd_nodes), len(masters), min(len(workers), _COLUMNS))
        self.width = max(columns * (_CARD_WIDTH + _GAP) - _GAP + 2 * _MARGIN, _MIN_WIDTH)
        y: float = _MARGIN
        for tier in tiers:
            left = (self.width + _GAP - min(len(tier), columns) * (_CARD_WIDTH + _GAP)) / 2
            for start in range(0, len(tier), columns):
                y += self._place(tier[start : start + columns], snapshot.instances, left, y) + _GAP
        self.height = y - _GAP + _MARGIN + _LEGEND

    def _place(
        self, row: list[NodeState], instances: tuple[Instance, ...], left: float, top: float
    ) -> float:
        """Place one row of cards and return its height."""
        xs = {node.name: left + column * (_CARD_WIDTH + _GAP) for column, node in enumerate(row)}
        bottom = top
        for node, x in xs.items():
            y = top + _HEADER
            names = [instance.component for instance in instances if instance.node == node]
            for name in sorted(names, key=lambda name: name != ETCD):
                chip = Box(x + _PADDING, y, _CARD_WIDTH - 2 * _PADDING, _CHIP_HEIGHT)
                self.chips[name, node] = chip
                y = chip.bottom + (_ARROW_GAP if name in _ABOVE_ARROW else _CHIP_GAP)
                bottom = max(bottom, chip.bottom + _BOTTOM_PADDING)
        self.cards |= {node: Box(x, top, _CARD_WIDTH, bottom - top) for node, x in xs.items()}
        return bottom - top

    def route(self, link: Connection) -> list[Point]:
        """Return the corners of a connection's line.

        A connection without a target chip is a short stub. Within a card, adjacent chips are joined
        directly, and other chips by a loop at their side. Between cards, the line follows the
        source's lane, a horizontal channel next to the target's card, and then the target's lane.
        """
        kind = kind_of(link)
        side, distance = _LANES[kind]
        source = self.chips[link.source, link.source_node]
        target = self.chips.get((link.target, link.target_node))
        x1, y1 = source.side(side)
        if target is None:
            return [(x1, y1), (x1 + side * _STUB_LENGTH, y1)]
        if link.source_node == link.target_node:
            return _within_card(source, target, side)
        if kind == "raft":
            return _between_peers(source, target)
        start, end = self.cards[link.source_node], self.cards[link.target_node]
        offset = side * (_PADDING + distance)
        x2, y2 = target.side(side)
        if kind == "other":
            y2 += _OTHER_SHIFT
            distance = _OTHER_SHIFT
        channel = end.y - distance if start.y < end.y else end.bottom + distance * _BELOW_FACTOR
        lane1, lane2 = x1 + offset, x2 + offset
        return [(x1, y1), (lane1, y1), (lane1, channel), (lane2, channel), (lane2, y2), (x2, y2)]


def _within_card(source: Box, target: Box, side: int) -> list[Point]:
    """Route straight across an arrow's gap, and in a loop to any other chip."""
    (x1, y1), (x2, y2) = source.side(side), target.side(side)
    if abs(y1 - y2) == _CHIP_HEIGHT + _ARROW_GAP:
        centre, _ = source.side(0)
        to_edge = _CHIP_HEIGHT / 2 * (1 if y2 > y1 else -1)
        return [(centre, y1 + to_edge), (centre, y2 - to_edge)]
    loop = x1 + side * _LOOP_WIDTH
    return [(x1, y1), (loop, y1), (loop, y2), (x2, y2)]


def _between_peers(source: Box, target: Box) -> list[Point]:
    """Route straight to a neighbour, and over the cards to any other member."""
    side = 1 if target.x > source.x else -1
    (x1, y), (x2, _) = source.side(side), target.side(-side)
    if abs(x2 - x1) < _CARD_WIDTH:
        return [(x1, y + _PEER_SHIFT), (x2, y + _PEER_SHIFT)]
    offset = side * (_PADDING + _PEER_LANE)
    above = source.y - _HEADER - _PEER_CHANNEL
    y -= _PEER_SHIFT
    lane1, lane2 = x1 + offset, x2 - offset
    return [(x1, y), (lane1, y), (lane1, above), (lane2, above), (lane2, y), (x2, y)]
