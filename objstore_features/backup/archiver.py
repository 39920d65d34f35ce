"""Copies new WAL from the primary to the destination.

The slot only keeps WAL on the server. It is advanced after the upload, and not by `pg_receivewal`,
which would release WAL as soon as it is in scratch space. An unbroken run of archived WAL is a
chain. Whenever WAL may have been missed, or the database has gone back, the chain ends, and the
next base backup begins another.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from datetime import datetime

from django.db import DatabaseError

from objstore_core.base.config import config
from objstore_core.base.errors import BackupError, BackupToolFailed, StoreError
from objstore_core.base.io import strict_paths
from objstore_features.backup import continuity, envelope, local_trash, names, scratch, timelines
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.destinations.opening import open_destination
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.names import WalRange
from objstore_features.backup.postgres import primary as primaries
from objstore_features.backup.postgres import programs
from objstore_features.backup.postgres.primary import Primary
from objstore_features.backup.settings import effective
from storage_nodes.cluster import database_disks

log = logging.getLogger("objstore_backup.archiver")

LOCK = "wal"
# Bounds the scratch space.
SEGMENTS_PER_BATCH = 4
RECEIVE_TIMEOUT_S = 300.0
# With less than this above the reserve, a disk cannot afford WAL that waits for the destination.
LOW_SPACE_BYTES = 1 << 30


def archive_new_wal(check: Check, *, wait_s: float = 0) -> None:
    """One round. A failure is recorded in `BackupState.wal_error`, and raised."""
    with primaries.connect() as primary, primary.lock(LOCK, check, wait_s) as is_held:
        state = BackupState.load()
        if not is_held:
            return
        if not state.chain or not effective().enabled:
            # Patroni creates the slot whether or not anything is archived.
            primary.drop_slot()
            BackupState.objects.exclude(chain="").update(chain="", archived=None, wal_error="")
            return
        try:
            with open_destination() as destination:
                if destination.description != state.destination:
                    end_chain(primary, "The destination has changed.")
                elif destination.require_owner():
                    catch_up(primary, destination, check)
        except (StoreError, OSError) as error:
            BackupState.change(wal_error=getattr(error, "message", str(error)))
            if _is_database_disk_low():
                end_chain(primary, f"The database's disk is nearly full, and: {error}")
            raise


def archive_until(moment: datetime) -> None:
    """Try to make a recent time restorable, since an idle store seldom archives."""
    try:
        if BackupState.objects.exclude(chain="").filter(archived__lt=moment).exists():
            archive_new_wal(lambda: None, wait_s=30)
    except (StoreError, OSError, DatabaseError) as error:
        log.warning("The latest WAL was not archived", extra={"why": str(error)})


def begin_chain(primary: Primary) -> str:
    """Archive from now on, unless that is under way. Returns the chain; empty if it cannot be.

    The caller holds `LOCK`.
    """
    reason = primary.why_no_slot()
    BackupState.change(wal_unavailable=reason)
    if reason:
        end_chain(primary, "")
        return ""
    chain = BackupState.load().chain
    if chain and primary.has_slot():
        return chain
    # The chain is forgotten first, so that it is never continued with the new slot.
    BackupState.change(chain="")
    primary.create_slot()
    lsn, now = primary.flushed_lsn(), primary.now()
    chain, start = names.new_id(now), lsn - lsn % primary.segment_bytes
    BackupState.change(
        chain=chain,
        timeline=0,
        archived_lsn=start,
        archived=now,
        wal_error="",
        server=continuity.server(),
    )
    return chain


def end_chain(primary: Primary, reason: str) -> None:
    """Stop archiving and release the server's WAL. The caller holds `LOCK`."""
    if reason:
        log.warning("WAL archiving stopped until the next base backup", extra={"why": reason})
    BackupState.change(chain="", wal_error=reason)
    primary.drop_slot()


def abandon_chain(primary: Primary, reason: str) -> None:
    """End a chain that cannot restore this database, and make a base backup due at once."""
    end_chain(primary, reason)
    BackupState.change(attempted=None, maintained=None)


def catch_up(primary: Primary, destination: Destination, check: Check) -> None:
    """Archive all that is committed by now, or end the chain. The caller holds `LOCK`."""
    state = BackupState.load()
    if not state.chain:
        return
    if reason := primary.why_no_slot():
        end_chain(primary, reason)
        return
    if not primary.has_slot():
        end_chain(primary, "The replication slot was lost, so the archived WAL has a gap.")
        return
    spans = primary.history()
    if not continuity.holds(state, spans, destination):
        abandon_chain(primary, "The database has gone back, so the archived WAL is not its own.")
        return
    if spans[-1].timeline != state.timeline:
        name = names.history(state.chain, spans[-1].timeline)
        destination.write(name, timelines.format_history(spans))
        BackupState.change(timeline=spans[-1].timeline)
    at = primary.commit_marker()
    position, target, size = state.archived_lsn, primary.flushed_lsn(), primary.segment_bytes
    BackupState.change(target_lsn=target)
    while position < target:
        span = timelines.span_at(spans, position)
        end = min(target, span.end, position - position % size + SEGMENTS_PER_BATCH * size)
        try:
            for start, content in _receive(primary, span.timeline, position, end, check):
                stop = start + len(content)
                piece = WalRange(state.chain, span.timeline, start, stop, at, stop == target)
                destination.write(piece.name, content)
        except BackupToolFailed:
            if primary.has_removed(span.timeline, position):
                end_chain(primary, "The server no longer has WAL that was not archived.")
            elif primary.has_damaged_wal(span.timeline, position, end):
                end_chain(primary, "The server cannot read WAL that was not archived.")
            else:
                raise
            primary.switch_wal()  # the next chain must not begin in the same file
            return
        position = end
        BackupState.change(archived_lsn=position)
        primary.advance_slot(position)
    BackupState.change(archived=at, wal_error="")
    Backup.objects.filter(chain=state.chain).update(restorable_until=names.floor_ms(at))


def _receive(
    primary: Primary, timeline: int, start: int, end: int, check: Check
) -> Iterator[tuple[int, bytes]]:
    """The WAL [start, end) in pieces that each lie within one segment, with their positions."""
    size = primary.segment_bytes
    with scratch.directory() as work:
        scratch.require_space(work, end - start + 2 * size, "receiving WAL")
        # pg_receivewal starts at the beginning of the newest partial file that it finds.
        (work / f"{timelines.segment_name(timeline, start, size)}.partial").touch()
        connection, variables = primary.tool_arguments()
        # It stops once it is past --endpos.
        last = timelines.format_lsn(end - 1)
        command = ["pg_receivewal", *connection, "--directory", str(work), "--endpos", last]
        command += ["--no-loop", "--no-sync", "--verbose"]
        said = programs.run(
            primary.major, command, check, timeout_s=RECEIVE_TIMEOUT_S, variables=variables
        )
        # It also exits with 0 on a signal, and leaves zeros where the rest would be.
        if "stopped log streaming at" not in said:
            raise BackupError(f"pg_receivewal ended early: {said}")
        while start < end:
            check()
            path = work / timelines.segment_name(timeline, start, size)
            length = min(end - start, size - start % size, envelope.part_bytes())
            with (path if strict_paths.exists(path) else path.with_suffix(".partial")).open(
                "rb"
            ) as file:
                file.seek(start % size)
                content = file.read(length)
            if len(content) != length:
                raise BackupError(f"pg_receivewal left {path.name} incomplete.")
            yield start, content
            start += length


def _is_database_disk_low() -> bool:
    """Known only for an embedded server."""
    if database_disks.is_full():
        return True
    data = config().home / "postgresql"
    return strict_paths.is_dir(data) and local_trash.room_bytes(data) < LOW_SPACE_BYTES
