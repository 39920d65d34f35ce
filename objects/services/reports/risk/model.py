"""The arithmetic of independent disk and host failures. docs/durability.md explains it. Pure."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, fields
from functools import lru_cache
from typing import Any, NamedTuple

from objstore_core.base.errors import InvalidArgument

YEAR_S = 365 * 86_400
# How long writes pause when a host other than the primary's is lost (docs/resources.md).
_OTHER_HOST_PAUSE_S = 1.4


def _stated(default: float | None, least: float, most: float, label: str) -> Any:
    return field(default=default, metadata={"least": least, "most": most, "label": label})


@dataclass(frozen=True, kw_only=True)
class Assumptions:
    """What a store cannot measure. The command's options and REST's parameters come from this."""

    failure_percent: float = _stated(2, 0.01, 100, "Percent of disks that fail in a year")
    bad_sectors: float = _stated(0.1, 0, 1000, "New unreadable sectors per TB and year")
    replacement_h: float = _stated(72, 0, 8760, "Hours until a failed disk is replaced")
    repair_mb_s: float | None = _stated(None, 0.01, 1e6, "Repair rate in MB/s, if not as measured")
    host_outages: float = _stated(2, 0, 365, "Unplanned outages of each host in a year")
    outage_h: float = _stated(1, 0, 720, "Hours that an outage lasts")
    failover_s: float = _stated(29.2, 0, 3600, "Seconds that a database failover takes")

    def __post_init__(self) -> None:
        for one in fields(self):
            least, most, label = one.metadata.values()
            if (value := getattr(self, one.name)) is not None and not least <= value <= most:
                raise InvalidArgument(f"{label}: give {least:g} to {most:,.0f}.", field=one.name)


class Layout(NamedTuple):
    """Segments whose shards are spread alike."""

    # How many shards each of a segment's disks holds, in descending order.
    shape: tuple[int, ...]
    needed: int
    segments: float
    size_bytes: float


class Rates(NamedTuple):
    """Losses per year."""

    by_disks: float
    by_sectors: float


def loss_rates(
    layouts: Sequence[Layout], disks: int, repair_s: float, scrub_s: float, stated: Assumptions
) -> Rates:
    """For segments that are placed at random on so many disks."""
    # By the size of a set of disks: the logarithm of the chance that it concerns no segment.
    fatal: dict[int, float] = defaultdict(float)
    critical: dict[int, float] = defaultdict(float)
    exposed_tb: dict[int, float] = defaultdict(float)
    for shape, needed, segments, size_bytes in layouts:
        if sum(shape) < needed:
            return Rates(math.inf, 0)
        losing, exhausting = _sets(shape, sum(shape) - needed)
        for missed, counts in ((fatal, losing), (critical, exhausting)):
            for size, count in counts.items():
                share = count / math.comb(disks, size)
                missed[size] += segments * math.log1p(-share) if share < 1 else -math.inf
        for size, count in exhausting.items():
            exposed_tb[size] += count * size_bytes / 1e12

    def distinct(size: int, missed: float) -> float:
        return math.comb(disks, size) * -math.expm1(missed)

    by_disks = sum(distinct(n, fatal[n]) * overlap_rate(n, repair_s, stated) for n in fatal)
    by_sectors = exposed_tb.pop(0, 0) * stated.bad_sectors
    for size, terabytes in exposed_tb.items():
        sets = distinct(size, critical[size])
        # On average, the last scrub of a sector was half a period ago.
        unreadable = terabytes / sets * stated.bad_sectors * scrub_s / 2 / YEAR_S
        by_sectors += sets * overlap_rate(size, repair_s, stated) * -math.expm1(-unreadable)
    return Rates(by_disks, by_sectors)


def overlap_rate(size: int, repair_s: float, stated: Assumptions) -> float:
    """How often in a year one of these disks fails while all the others are being repaired."""
    rate = stated.failure_percent / 100
    return size * rate * min(1, rate * repair_s / YEAR_S) ** (size - 1)


def probability(rate: float) -> float:
    """Of at least one event in a year."""
    return -math.expm1(-rate)


def downtime_s(hosts: int, essential: int, stated: Assumptions, *, fails_over: bool) -> float:
    """In a year. Without one of the `essential` hosts, or without two others, requests fail."""
    others, down = hosts - essential, stated.host_outages * stated.outage_h * 3600 / YEAR_S
    total = (essential * down + math.comb(others, 2) * down**2) * YEAR_S
    total += stated.host_outages * others * _OTHER_HOST_PAUSE_S
    if fails_over:
        total += stated.host_outages * stated.failover_s
    else:
        total += stated.failure_percent / 100 * stated.replacement_h * 3600  # the database's disk
    return min(total, YEAR_S)


@lru_cache(maxsize=256)
def _sets(shape: tuple[int, ...], spare: int) -> tuple[Counter[int], Counter[int]]:
    """By size: the smallest sets of disks that lose a segment, and those that leave no spare."""
    losing: Counter[int] = Counter()
    survived = Counter({(0, 0): 1})
    for shards in shape:
        for (size, lost), count in list(survived.items()):
            if lost + shards > spare:
                losing[size + 1] += count
            else:
                survived[size + 1, lost + shards] += count
    return losing, Counter({size: n for (size, lost), n in survived.items() if lost == spare})
