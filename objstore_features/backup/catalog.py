"""Which backups a destination holds, and the times that each can be restored to.

It is computed from the destination alone, so it needs no database.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import dropwhile
from typing import Any

import msgspec

from objstore_core.base import clock
from objstore_core.base.clock_jumps import latest_plausible
from objstore_core.base.errors import BackupDamaged, BackupError
from objstore_features.backup import envelope, names, timelines
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.names import WalRange
from objstore_features.backup.timelines import Span

VERIFIED, UNTESTED, FAILED, INCOMPLETE = "verified", "untested", "failed", "incomplete"


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """Describes a base backup. It is written last, so a backup without one does not exist."""

    id: str
    started: datetime
    finished: datetime
    parts: int
    size_bytes: int
    stored_bytes: int
    postgresql: int
    user: str
    database: str
    # Empty if the backup contains its own WAL, and none is archived after it.
    chain: str
    timeline: int
    start_lsn: int
    end_lsn: int
    segment_bytes: int


@dataclass(kw_only=True)
class Entry:
    """A base backup, with the WAL that follows it without a gap."""

    manifest: Manifest
    state: str = UNTESTED
    tested: datetime | None = None
    has_ever_passed: bool = False
    until: datetime | None = None
    spans: list[Span] = field(default_factory=list)
    # Each file, with the position up to which it belongs to this history.
    wal: list[tuple[WalRange, int]] = field(default_factory=list)

    @property
    def id(self) -> str:
        return self.manifest.id

    def to_dict(self) -> dict[str, Any]:
        """The keys are an interface: `backup list --json` prints them."""
        return {
            "id": self.id,
            "state": self.state,
            "finished": self.manifest.finished,
            "restorable_until": self.until,
            "tested": self.tested,
            "size_bytes": self.manifest.size_bytes,
            "stored_bytes": self.manifest.stored_bytes,
        }


@dataclass
class Catalog:
    """The backups of one destination, oldest first."""

    files: Collection[str]
    entries: list[Entry]
    # Manifests and histories that are listed but cannot be read, with the reason.
    damaged: dict[str, str]

    def get(self, backup_id: str) -> Entry:
        """The backup with this id, or `BackupError`."""
        for entry in self.entries:
            if entry.id == backup_id.strip().lower():
                return entry
        raise BackupError(f"There is no backup {backup_id}. `objstore backup list` shows them.")

    def choose(self, to: datetime | None = None, backup_id: str | None = None) -> Entry:
        """The best backup for restoring to this time, or as far as possible.

        One that failed its restore test is used only if it is named.
        """
        if backup_id is not None:
            usable = [self.get(backup_id)]
            if usable[0].state == INCOMPLETE:
                raise BackupError(f"Files of the backup {usable[0].id} are missing.")
        else:
            usable = [one for one in self.entries if one.state in (VERIFIED, UNTESTED)]
        if to is None:
            usable = _without_misdated(usable)
        ranges = [(one.manifest.finished, one.until, one) for one in usable if one.until]
        if not ranges:
            raise BackupError("There is no usable backup. See `objstore backup list`.")
        target = to or max(until for _, until, _ in ranges)
        covering = [one for since, until, one in ranges if since <= target <= until]
        if not covering:
            known = "; ".join(f"{time_text(a)} to {time_text(b)}" for a, b, _ in ranges)
            raise BackupError(f"No backup reaches {time_text(target)}. They cover {known}.")
        if to is not None:
            covering = [one for one in covering if not _stops_early(one, to)]
        if not covering:
            raise BackupError(
                f"The clock was set back before {time_text(target)}, so a restore would stop too"
                " early. Choose a time after the next base backup, or before the clock went wrong."
            )
        return max(covering, key=lambda one: (one.state == VERIFIED, one.manifest.finished))


def read(destination: Destination) -> Catalog:
    """List the destination, and read its manifests and timeline histories."""
    files = destination.names()
    catalog = Catalog(files, [], {})
    histories: dict[str, list[list[Span]]] = {}
    unopened: dict[str, BackupError] = {}
    for name in sorted(files):
        if not (match := names.INFO.fullmatch(name) or names.HISTORY.fullmatch(name)):
            continue
        file = None
        try:
            file = destination.get(name)
            content = envelope.unseal(name, file)
        except BackupDamaged as error:
            catalog.damaged[name] = error.message
        except BackupError as error:
            if file is None:
                raise
            unopened[match[1]] = error
        else:
            if match.re is names.INFO:
                catalog.entries.append(Entry(manifest=msgspec.json.decode(content, type=Manifest)))
            else:
                spans = timelines.parse_history(int(match[2], 16), content)
                histories.setdefault(match[1], []).append(spans)
    _require_superseded(unopened, catalog.entries)
    catalog.entries.sort(key=lambda entry: entry.manifest.started)
    ranges = sorted(filter(None, map(WalRange.parse, files)), key=lambda one: one.start)
    tests = sorted(filter(None, map(names.TEST.fullmatch, files)), key=lambda one: int(one[2]))
    # A result that is dated in the future must not outrank later ones.
    limit = latest_plausible(clock.now())
    tests.sort(key=lambda one: names.from_ms(one[2]) <= limit)
    for entry in catalog.entries:
        for test in tests:
            if test[1] == entry.id:
                entry.state = VERIFIED if test[0].startswith("pass") else FAILED
                entry.tested = names.from_ms(test[2])
                entry.has_ever_passed |= entry.state == VERIFIED
        _follow_wal(entry, histories.get(entry.manifest.chain, []), ranges)
        parts = (names.part(entry.id, index) for index in range(entry.manifest.parts))
        if entry.until is None or not all(part in files for part in parts):
            entry.state, entry.until = INCOMPLETE, None
    return catalog


def time_text(at: datetime) -> str:
    """A time in the form that `--to` accepts."""
    return at.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _without_misdated(entries: list[Entry]) -> list[Entry]:
    """Leave out backups that end in the future, if another has at least as much WAL."""
    limit = latest_plausible(clock.now())
    dated = [one for one in entries if one.until and one.until <= limit]
    reached = max(map(_last_lsn, dated), default=-1)
    return dated + [one for one in entries if _last_lsn(one) > reached]


def _last_lsn(entry: Entry) -> int:
    return max((end for _, end in entry.wal), default=entry.manifest.end_lsn)


def _stops_early(entry: Entry, to: datetime) -> bool:
    """Recovery ends at the first commit dated after `to`, even if earlier dates follow it."""
    times = (one.at for one, end in entry.wal if end > entry.manifest.end_lsn)
    return any(at <= to for at in dropwhile(lambda at: at <= latest_plausible(to), times))


def _require_superseded(unopened: dict[str, BackupError], entries: list[Entry]) -> None:
    """Files under a master key that was lost are ignored once there is a newer backup.

    Any other file that does not open means that this host's key is wrong or out of date.
    """
    newest = max((entry.id for entry in entries), default="")
    chains = {entry.manifest.chain for entry in entries}
    for owner, error in unopened.items():
        if owner > newest or owner in chains:
            raise error


def _follow_wal(entry: Entry, histories: list[list[Span]], ranges: list[WalRange]) -> None:
    manifest = entry.manifest
    if not manifest.chain:
        entry.until = manifest.finished
        return
    spans = _newest_history(manifest, histories)
    ends = {span.timeline: span.end for span in spans}
    reached, until = manifest.start_lsn, manifest.finished
    for one in ranges:
        end = min(one.end, ends.get(one.timeline, 0))
        if one.chain != manifest.chain or end <= max(one.start, manifest.start_lsn):
            continue
        if one.start > reached:
            break
        entry.wal.append((one, end))
        reached = max(reached, end)
        # What a failover cut off does not count.
        if one.is_current and end == one.end:
            was_set_back = until > latest_plausible(one.at)
            until = max(manifest.finished if was_set_back else until, one.at)
    entry.spans = [span for span in spans if span.begin < reached]
    entry.until = until if reached >= manifest.end_lsn else None


def _newest_history(manifest: Manifest, histories: list[list[Span]]) -> list[Span]:
    """That of the newest timeline that descends from the end of the backup."""
    for spans in reversed(histories):
        if timelines.span_at(spans, manifest.end_lsn - 1).timeline == manifest.timeline:
            return spans
    return timelines.parse_history(manifest.timeline, b"")
