"""Backups on the store's own drives: two copies of each file, as far apart as possible."""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

from objstore_core.base.errors import (
    BackupDamaged,
    BackupError,
    ShardCorrupt,
    ShardMissing,
    StoreError,
)
from objstore_features.backup import envelope
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.destinations.drive_access import DriveFiles, NodeClient, NodeDrive
from storage_nodes.cluster.placement import machine_of
from storage_nodes.models import Drive

log = logging.getLogger("objstore_backup.destinations.drives")

DRIVES = "drives"
_FAILURES = (StoreError, OSError)
_MAX_PARALLEL_LISTINGS = 32


class ReadOnlyDrives(Destination):
    """The files on any set of drives. It needs no database."""

    description = DRIVES
    is_writable = False

    def __init__(self, drives: Sequence[DriveFiles], nodes: Sequence[NodeClient] = ()) -> None:
        super().__init__()
        self._drives = drives
        self._nodes = nodes
        self._holders: dict[str, list[DriveFiles]] = {}

    def names(self) -> Collection[str]:
        self._holders, self.unreachable = {}, {}
        with ThreadPoolExecutor(_MAX_PARALLEL_LISTINGS) as pool:
            listings = [(drive, pool.submit(drive.names)) for drive in self._drives]
        for drive, listing in listings:
            try:
                for name in listing.result():
                    self._holders.setdefault(name, []).append(drive)
            except _FAILURES as error:
                self.unreachable[drive.label] = str(error)
        if len(self.unreachable) == len(self._drives):
            reason = next(iter(self.unreachable.values()), "none was found")
            raise BackupError(f"No drive can be read: {reason}")
        return set(self._holders)

    def get(self, name: str) -> bytes:
        return self._first_intact(name, every_copy=False)

    def put(self, name: str, file: bytes) -> None:
        raise BackupError("The drives take backups only while the store is running.")

    def delete(self, name: str) -> None:
        raise BackupError("Backups expire only while the store is running.")

    def close(self) -> None:
        for node in self._nodes:
            node.close()

    def _first_intact(self, name: str, *, every_copy: bool) -> bytes:
        good, damaged, failure = None, [], ""
        for drive in self._holders.get(name, []):
            try:
                file = drive.get(name)
            except ShardCorrupt, ShardMissing, FileNotFoundError:
                file = b""
            except _FAILURES as error:
                failure = f"{drive.label}: {error}"
                continue
            if not envelope.is_intact(name, file):
                damaged.append(drive)
                continue
            good = file
            if not every_copy:
                break
        if good is None and failure:
            raise BackupError(f"The backup file {name} cannot be read from {failure}")
        if good is None:
            raise BackupDamaged(f"No drive has an intact copy of the backup file {name}.")
        for drive in damaged:
            self._discard_damaged(name, drive)
        return good

    def _discard_damaged(self, name: str, drive: DriveFiles) -> None:
        log.warning("Damaged copy of a backup file", extra={"file": name, "drive": drive.label})


@dataclass(frozen=True)
class _Place:
    """Where a drive is. `domains` are its zone, host, node, file system and id."""

    domains: tuple[object, ...]
    free_bytes: int
    is_writable: bool
    is_leaving: bool

    def distance(self, other: _Place) -> int:
        """0 for the same drive, up to 5 for different zones."""
        pairs = zip(self.domains, other.domains, strict=True)
        return next((len(self.domains) - at for at, (a, b) in enumerate(pairs) if a != b), 0)


class ClusterDrives(ReadOnlyDrives):
    """The drives that the database knows, through their nodes."""

    is_writable = True

    def __init__(self) -> None:
        rows = Drive.objects.exclude(state=Drive.State.REMOVED).select_related("node")
        known = list(rows.order_by("pk"))
        present = [one for one in known if one.state != Drive.State.GONE and one.node.state == "up"]
        nodes = {address: NodeClient(address) for address in {one.node.address for one in present}}
        self._places = {
            NodeDrive(nodes[row.node.address], row.uuid, f"drive {row.pk}"): _place(row)
            for row in present
        }
        # Drives that are away count: without them, copies are closer together than they should be.
        usable = [_place(row) for row in known if not row.draining and row.weight > 0]
        self._widest = _spread(usable)
        self._absent = {
            f"drive {row.pk}": "It is gone, or its node is down."
            for row in known
            if row not in present
        }
        self._refusals: dict[NodeDrive, str] = {}
        super().__init__(list(self._places), list(nodes.values()))

    def names(self) -> Collection[str]:
        found = super().names()
        self.unreachable |= self._absent
        return found

    def get(self, name: str) -> bytes:
        """Reads every copy, so that a restore test finds the damaged ones."""
        return self._first_intact(name, every_copy=True)

    def put(self, name: str, file: bytes) -> None:
        self._add_copies(name, file)
        if len(self._holders.get(name, [])) < (2 if self._widest else 1):
            reason = next(iter(self._refusals.values()), "too few drives are writable")
            raise BackupError(f"The drives did not take two copies of a backup file: {reason}")

    def delete(self, name: str) -> None:
        for drive in self._holding(name):
            with suppress(*_FAILURES):  # the next listing finds what stays
                drive.delete(name)
        self._holders.pop(name, None)

    def replicate(self, check: Check) -> int:
        for name in list(self._holders):
            if self._is_degraded(name) and self._next_drive(name) is not None:
                check()
                with suppress(BackupError):
                    self._add_copies(name, self._first_intact(name, every_copy=False))
        return sum(map(self._is_degraded, self._holders))

    def _add_copies(self, name: str, file: bytes) -> None:
        while (drive := self._next_drive(name)) is not None:
            try:
                drive.put(name, file)
            except _FAILURES as error:
                self._refusals[drive] = f"{drive.label}: {error}"
            else:
                self._holders.setdefault(name, []).append(drive)

    def _next_drive(self, name: str) -> NodeDrive | None:
        """The emptiest of the drives that widen the file's spread most; None if none does."""
        held = self._counted(name)

        def gain(drive: NodeDrive) -> tuple[int, int]:
            place = self._places[drive]
            return max((place.distance(other) for other in held), default=0), place.free_bytes

        candidates = [
            drive
            for drive, place in self._places.items()
            if place.is_writable
            and drive not in self._refusals
            and drive.label not in self.unreachable
        ]
        best = max(candidates, key=gain, default=None)
        return best if best and (not held or gain(best)[0] > _spread(held)) else None

    def _is_degraded(self, name: str) -> bool:
        held = self._counted(name)
        return not held or _spread(held) < self._widest

    def _holding(self, name: str) -> list[NodeDrive]:
        return [drive for drive in self._holders.get(name, []) if isinstance(drive, NodeDrive)]

    def _counted(self, name: str) -> list[_Place]:
        places = (self._places[drive] for drive in self._holding(name))
        return [place for place in places if not place.is_leaving]

    def _discard_damaged(self, name: str, drive: DriveFiles) -> None:
        super()._discard_damaged(name, drive)
        assert isinstance(drive, NodeDrive)
        self._holders[name].remove(drive)
        try:
            drive.delete(name)
        except _FAILURES as error:
            self._refusals[drive] = f"{drive.label}: {error}"


def _place(row: Drive) -> _Place:
    node = row.node
    host = machine_of(node.zone_id, node.address)
    return _Place(
        domains=(node.zone_id, host, node.pk, tuple(row.disks or [row.device]), row.pk),
        free_bytes=row.free_bytes,
        is_writable=row.state == Drive.State.ACTIVE and row.weight > 0,
        is_leaving=row.draining or row.state == Drive.State.FENCED,
    )


def _spread(places: Sequence[_Place]) -> int:
    """The largest distance between any two. Domains nest, so one of them can be the first."""
    return max((places[0].distance(other) for other in places), default=0)
