"""Free space on the disks of the embedded PostgreSQL, which panics if it cannot write its WAL.

Each host's dispatcher records its own disk. Gateways learn the result through their `Inventory`.
"""

from __future__ import annotations

import logging
import shutil
import socket
from dataclasses import asdict, dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

from django.db.models import QuerySet
from django.db.models.functions import Now

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.io import strict_paths
from objstore_core.base.observability import metrics
from objstore_core.base.settings.sections import drive_reserve
from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state
from objstore_core.jobs.models import DatabaseDisk
from storage_nodes.cluster.inventory import DATABASE_DISK_STALE_S, IS_DATABASE_FULL
from storage_nodes.cluster.status_text import size_text
from storage_nodes.node.host import this_host

log = logging.getLogger(__name__)

MEASURE_EVERY_S = 2.0
RECORD_EVERY_S = 20.0
# What the slots may keep, and the WAL between two checkpoints.
WAL_BYTES = 6 << 30
# Writes resume only with this multiple of the reserve, so that the refusal does not flap.
_RESUME_FACTOR = 1.25
_NOTABLE_BYTES = 16 << 20


@dataclass(frozen=True, kw_only=True)
class Measurement:
    """The fields are an interface: `cluster status --json` prints them."""

    name: str
    is_standby: bool
    size_bytes: int
    free_bytes: int
    state: str


@dataclass(frozen=True, kw_only=True)
class Problem:
    """A disk that is low or full."""

    text: str
    fix: str
    is_critical: bool
    disk: str = ""


class Watcher:
    """Records this host's disk when its state changes, and now and then."""

    def __init__(self) -> None:
        self._measure_at = self._record_at = 0.0
        self._recorded: Measurement | None = None
        # Whether the last measurement succeeded, and found a disk that is not full.
        self.has_room = False

    def keep(self, *, is_asleep: bool = False) -> None:
        """Called in each round of the dispatcher. During a sleep, it records only changes."""
        now = clock.monotonic()
        if now < self._measure_at:
            return
        self._measure_at, before = now + MEASURE_EVERY_S, self._recorded
        self.has_room = False
        try:
            found = measure_here(was_full=bool(before and before.state == DatabaseDisk.FULL))
        except OSError as error:
            self._measure_at = now + RECORD_EVERY_S
            log.error("The database's disk cannot be measured", extra={"why": str(error)})
            return
        if found is None:
            return
        self.has_room = found.state != DatabaseDisk.FULL
        is_steady = before and abs(before.free_bytes - found.free_bytes) < _NOTABLE_BYTES
        is_same = before and (before.state, before.is_standby) == (found.state, found.is_standby)
        if is_same and (now < self._record_at or (is_asleep and is_steady)):
            return
        key = f"{this_host()} {found.name}"
        DatabaseDisk.objects.update_or_create(id=key, defaults=asdict(found) | {"measured": Now()})
        if not (is_same or found.is_standby):  # a full predecessor may be unable to say so
            DatabaseDisk.objects.exclude(id=key).update(is_standby=True)
        DatabaseDisk.objects.filter(measured__lt=Now() - timedelta(days=1)).delete()
        self._recorded, self._record_at = found, now + RECORD_EVERY_S
        if not is_same and found.state != DatabaseDisk.OK:
            log.warning("The database's disk is running out of space", extra=_logged(found))


def measure_here(*, was_full: bool = False) -> Measurement | None:
    """None unless this host runs an embedded server."""
    data = config().home / "postgresql"
    if strict_paths.exists(data / "data" / "postmaster.pid"):
        data /= "data"  # on a mount point
    if not strict_paths.exists(data / "postmaster.pid"):
        return None
    # The WAL may be linked to another file system.
    disks = [_measure(data, path, was_full) for path in (data, data / "pg_wal")]
    return min(disks, key=lambda disk: (disk.state != DatabaseDisk.FULL, disk.free_bytes))


def current() -> list[Measurement]:
    """The disks that were measured lately, the fullest first."""
    return [Measurement(**row) for row in _fresh().values(*Measurement.__dataclass_fields__)]


def is_full() -> bool:
    """Whether writes are refused."""
    return bool(statements.one(IS_DATABASE_FULL))


def have_room(size_bytes: int) -> bool:
    """Whether each measured disk can take this much more and still keep its reserve."""
    return all(disk.free_bytes - size_bytes >= _reserve(disk.size_bytes) for disk in current())


def problems() -> list[Problem]:
    """For `status`, the doctor and the dashboard."""
    found, refuses = [], is_full()
    for disk in current():
        if disk.state == DatabaseDisk.OK:
            continue
        is_critical = disk.state == DatabaseDisk.FULL
        text = f"The database's disk at {disk.name} has only {size_text(disk.free_bytes)} free."
        if is_critical:
            text += " Writes are refused." if refuses else " That standby may stop."
        fix = "Free space on that file system or enlarge it. Never delete files in pg_wal."
        found.append(Problem(text=text, fix=fix, is_critical=is_critical, disk=disk.name))
    return found


def publish() -> None:
    """Set the gauges."""
    disks = current()[::-1]  # of two hosts with one name, the fuller one counts
    metrics.database_disk_free.values = {(disk.name,): disk.free_bytes for disk in disks}
    metrics.database_disk_low.values = {
        (disk.name,): int(disk.state != DatabaseDisk.OK) for disk in disks
    }
    metrics.database_full.set(int(is_full()))


def _reserve(size_bytes: int) -> int:
    reserve = config().database.reserve_bytes
    return drive_reserve(size_bytes, 0, None) // 2 if reserve is None else reserve


def _measure(data: Path, path: Path, was_full: bool) -> Measurement:
    usage = shutil.disk_usage(path)
    reserve = _reserve(usage.total)
    if usage.free < reserve * (_RESUME_FACTOR if was_full else 1):
        state = DatabaseDisk.FULL
    elif usage.free < reserve + min(WAL_BYTES, usage.total // 4):
        state = DatabaseDisk.LOW
    else:
        state = DatabaseDisk.OK
    return Measurement(
        name=f"{socket.gethostname()}:{path}",
        is_standby=strict_paths.exists(data / "standby.signal"),
        size_bytes=usage.total,
        free_bytes=usage.free,
        state=state,
    )


def _fresh() -> QuerySet[DatabaseDisk]:
    if sleep_state.is_asleep():
        return DatabaseDisk.objects.order_by("-measured")[:1]
    since = Now() - timedelta(seconds=DATABASE_DISK_STALE_S)
    return DatabaseDisk.objects.filter(measured__gt=since).order_by("free_bytes")


def _logged(disk: Measurement) -> dict[str, Any]:
    return {"disk": disk.name, "free_bytes": disk.free_bytes, "state": disk.state}
