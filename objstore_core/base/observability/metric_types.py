"""Counters, gauges and histograms that are cheap enough for the hot path."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Any

Labels = tuple[str, ...]
Numbers = dict[str, dict[Labels, Any]]

COUNTER, GAUGE, HISTOGRAM = "counter", "gauge", "histogram"
# A gauge that every process would measure alike: not to be summed.
STATE = "state"
# Seconds; wide at the top for large bodies.
BOUNDS = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60)


class Metric:
    """One line of the table. `values` maps label values to a number (or bucket counts and a sum).

    What has no labels, or the one label of `known` values, is shown as 0 before it is counted:
    Prometheus takes a series that begins at 1 for one that never rose.
    """

    __slots__ = ("doc", "kind", "known", "labels", "lowest", "name", "values")

    def __init__(
        self,
        name: str,
        kind: str,
        doc: str,
        *labels: str,
        known: tuple[str, ...] = (),
        lowest: bool = False,
    ) -> None:
        assert name not in table, name
        assert not known or len(labels) == 1, name
        self.name = name
        self.kind = kind
        self.doc = doc
        self.labels = labels
        # The lowest value of any process counts, instead of the latest.
        self.lowest = lowest
        self.known: list[Labels] = [(value,) for value in known] if labels else [()]
        self.values: dict[Labels, Any] = {}
        table[name] = self

    def add(self, labels: Labels = (), by: float = 1) -> None:
        try:
            self.values[labels] += by
        except KeyError:
            self.values[labels] = by

    def set(self, value: float, labels: Labels = ()) -> None:
        self.values[labels] = value

    def observe(self, seconds: float, labels: Labels = ()) -> None:
        self.observe_many((seconds,), labels)

    def observe_many(self, durations_s: Sequence[float], labels: Labels = ()) -> None:
        row = self.values.get(labels)
        if row is None:
            row = self.values[labels] = [0] * (len(BOUNDS) + 1) + [0.0]
        for seconds in durations_s:
            row[bisect_left(BOUNDS, seconds)] += 1
        row[-1] += sum(durations_s)

    def value(self, labels: Labels = ()) -> Any:
        return self.values.get(labels, 0)


table: dict[str, Metric] = {}
