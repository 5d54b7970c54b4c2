"""Parses an etcd member's Prometheus metrics, and computes quantiles such as the p99 latency.

prometheus-client's parser takes five times as long, and renames counters that lack `_total`.

https://prometheus.io/docs/instrumenting/exposition_formats/
"""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

# Matches a sample, `name{labels} value`, and one `key="value"` pair among its labels.
_LINE = re.compile(r"^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? ([+-]?(?:\d\S*|Inf|NaN))")
_LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\]|\\.)*)"')

START_TIME = "process_start_time_seconds"

Labels = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Metrics:
    """All samples of one scrape, by name."""

    samples: Mapping[str, tuple[tuple[Labels, float], ...]]

    @classmethod
    def parse(cls, text: str) -> Metrics:
        """Parse the text format, skipping lines that are not samples."""
        samples = defaultdict(list)
        for line in text.splitlines():
            if match := _LINE.match(line):
                name, labels, value = match.groups()
                samples[name].append((dict(_LABEL.findall(labels or "")), float(value)))
        return cls({name: tuple(rows) for name, rows in samples.items()})

    def since(self, earlier: Metrics) -> Metrics:
        """Return the increase of counters and histograms. A restart has reset them to zero."""
        if (self.value(START_TIME) or 0) > (earlier.value(START_TIME) or 0) + 1:
            return self
        increase = {}
        for name, rows in self.samples.items():
            before = {frozenset(labels.items()): v for labels, v in earlier.samples.get(name, ())}
            increase[name] = tuple(
                (labels, v - before.get(frozenset(labels.items()), 0)) for labels, v in rows
            )
        return Metrics(increase)

    def value(self, name: str, **labels: str) -> float | None:
        """Return the sum of the samples with this name and these labels, or None if none match."""
        values = [v for sample_labels, v in self._rows(name, labels)]
        return sum(values) if values else None

    def by_label(self, name: str, label: str) -> dict[str, float]:
        """Return the samples with this name, keyed by the value of one label."""
        return {labels[label]: v for labels, v in self.samples.get(name, ()) if label in labels}

    def quantile(self, share: float, name: str, **labels: str) -> float | None:
        """Return a quantile of a histogram, interpolated as in Prometheus's histogram_quantile.

        Args:
            share: the quantile, such as 0.99.
            name: the histogram's name, without `_bucket`.
            labels: the labels that select the series.

        Returns:
            The value in the histogram's unit (seconds in etcd), or None if it has no observations.
            Observations above the last finite bound count as that bound.
        """
        counts: dict[float, float] = defaultdict(float)
        for sample_labels, count in self._rows(f"{name}_bucket", labels):
            counts[float(sample_labels.get("le", "nan"))] += count
        total = counts.get(math.inf, 0.0)
        if not total:
            return None
        rank, below, lower = share * total, 0.0, 0.0
        for bound, count in sorted(counts.items()):
            if math.isinf(bound):
                break
            if count >= rank:
                return lower + (bound - lower) * (rank - below) / (count - below)
            below, lower = count, bound
        return lower or None

    def count(self, name: str, **labels: str) -> float:
        """Return the number of observations in a histogram."""
        return self.value(f"{name}_count", **labels) or 0.0

    def series(self, name: str, label: str) -> tuple[str, ...]:
        """Return the values that a label has in a histogram."""
        return tuple(sorted(self.by_label(f"{name}_bucket", label)))

    def _rows(self, name: str, labels: Labels) -> Iterator[tuple[Labels, float]]:
        for sample_labels, value in self.samples.get(name, ()):
            if all(sample_labels.get(key) == expected for key, expected in labels.items()):
                yield sample_labels, value
