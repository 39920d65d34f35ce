"""The history of used capacity, and a forecast of when the disks are full."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from statistics import linear_regression

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.jobs import trusted_clock
from objstore_features.activity.models import CapacitySample
from storage_nodes.cluster import inventory
from storage_nodes.cluster.inventory import DRIVES, DriveView
from storage_nodes.cluster.redundancy import LOST

RETENTION = timedelta(days=30)
_TREND = timedelta(days=7)
_MIN_SAMPLES = 6
_HORIZON_DAYS = 5 * 365


@dataclass(frozen=True)
class Forecast:
    bytes_per_day: float
    # None unless that is within five years.
    full_at: datetime | None


def drive_views() -> list[DriveView]:
    return inventory.drive_views(statements.rows(DRIVES))


def current() -> CapacitySample:
    """An unsaved sample. Drives that share a file system count once, and trash counts as free."""
    views = [view for view in drive_views() if view.state not in LOST]
    disks = {view.file_system: view for view in views}.values()
    size = sum(disk.size_bytes for disk in disks)
    free = sum(disk.free_bytes for disk in disks) + sum(view.trash_bytes for view in views)
    return CapacitySample(at=clock.now(), size_bytes=size, used_bytes=size - free)


def record() -> None:
    """Keep the first sample of each hour."""
    sample = current()
    sample.at = sample.at.replace(minute=0, second=0, microsecond=0)
    if sample.size_bytes:
        CapacitySample.objects.bulk_create([sample], ignore_conflicts=True)
    kept = RETENTION + timedelta(seconds=trusted_clock.doubt_s())
    CapacitySample.objects.filter(at__lt=sample.at - kept).delete()


def history() -> list[CapacitySample]:
    """Oldest first, ending with the present."""
    return [*CapacitySample.objects.filter(at__lte=clock.now()).order_by("at"), current()]


def forecast(samples: Sequence[CapacitySample]) -> Forecast | None:
    """The linear trend of the last week; None while there are too few samples."""
    last = samples[-1]
    recent = [sample for sample in samples if sample.at >= last.at - _TREND]
    if len(recent) < _MIN_SAMPLES:
        return None
    grown = [0]
    for before, after in pairwise(recent):
        # A disk that comes or goes takes its used bytes along, which is not growth.
        same_disks = abs(after.size_bytes - before.size_bytes) <= before.size_bytes / 1000
        grown.append(grown[-1] + (after.used_bytes - before.used_bytes if same_disks else 0))
    days = [(sample.at - last.at) / timedelta(days=1) for sample in recent]
    rate = linear_regression(days, grown).slope
    free = last.size_bytes - last.used_bytes
    fills = rate > 0 and free < rate * _HORIZON_DAYS
    return Forecast(rate, last.at + timedelta(days=free / rate) if fills else None)
