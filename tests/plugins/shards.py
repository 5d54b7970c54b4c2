"""Splits the selected tests between computers (`--shard 2/4`)."""

from __future__ import annotations

import argparse
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

import pytest

from tests.plugins.shared_labs import shared_labs_of


@dataclass(frozen=True, slots=True)
class Shard:
    """One of `count` parts of a run, numbered from 1."""

    number: int
    count: int

    @classmethod
    def parse(cls, text: str) -> Shard:
        match = re.fullmatch(r"(\d+)/(\d+)", text)
        if not match or not 1 <= int(match[1]) <= int(match[2]):
            raise argparse.ArgumentTypeError(f"expected NUMBER/COUNT, such as 1/4, not {text!r}")
        return cls(int(match[1]), int(match[2]))

    def filter(self, items: Sequence[pytest.Item]) -> list[pytest.Item]:
        """Return this shard's tests. Each batch, largest first, goes to the smallest shard."""
        sizes = [0] * self.count
        shard_of = {}
        for batch, size in Counter(sorted(map(_batch, items))).most_common():
            smallest = sizes.index(min(sizes))
            sizes[smallest] += size
            shard_of[batch] = smallest + 1
        return [item for item in items if shard_of[_batch(item)] == self.number]


def _batch(item: pytest.Item) -> tuple[str, ...]:
    """A file's tests on the same lab stay together, because they can depend on their order."""
    return item.nodeid.partition("::")[0], *shared_labs_of(item)[-1:]
