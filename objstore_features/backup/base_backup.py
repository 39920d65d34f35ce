"""Taking a base backup. It is streamed to the destination, and needs no scratch space."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from datetime import timedelta

import msgspec
from django.db import DatabaseError
from django.db.models import F
from django.db.models.functions import Now

from objstore_core.base.errors import BackupError, BackupUnavailable, StoreError
from objstore_core.jobs import instance
from objstore_core.jobs.step import NotYet
from objstore_features.backup import (
    archiver,
    chain_test,
    envelope,
    maintenance,
    names,
    restore_test,
)
from objstore_features.backup.catalog import Entry, Manifest
from objstore_features.backup.destinations import independence
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.destinations.opening import open_destination, uses_drives
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.postgres import primary as primaries
from objstore_features.backup.postgres import programs
from objstore_features.backup.postgres.primary import Primary
from objstore_features.backup.settings import effective, saved
from storage_nodes.cluster import holds

LOCK_WAIT_S = 3600.0
# The first checkpoint may take long on a busy server.
SILENCE_S = 1800.0


def create(check: Check, *, is_scheduled: bool = False) -> Entry:
    """Take a backup, test it and apply retention. The outcome is recorded in `BackupState`."""
    if not uses_drives(saved()):
        instance.refuse_in_copy()
    attempted = BackupState.load().attempted
    with (
        primaries.connect() as primary,
        primary.lock(maintenance.LOCK, check, 0 if is_scheduled else LOCK_WAIT_S) as is_held,
    ):
        if not is_held:
            raise BackupError("Another backup is in progress.")
        # Counted as a failure until it has succeeded, in case this process is killed.
        BackupState.change(attempted=Now(), failures=F("failures") + 1)
        try:
            entry = _create(primary, check, is_scheduled=is_scheduled)
        except BackupUnavailable as error:
            BackupState.change(unavailable=error.message, error="")
            raise
        except NotYet, KeyboardInterrupt:
            with suppress(DatabaseError):  # it was stopped, which is no reason to wait
                BackupState.change(attempted=attempted, failures=F("failures") - 1)
            raise
        except Exception as error:
            with suppress(DatabaseError):
                BackupState.change(error=getattr(error, "message", str(error)))
            raise
        BackupState.change(failures=0, error="")
        return entry


def _create(primary: Primary, check: Check, *, is_scheduled: bool) -> Entry:
    if damage := holds.current().damage:
        raise BackupError(f"A damaged database is not backed up. {damage}")
    state = BackupState.load()
    timeline = primary.history()[-1].timeline
    if is_scheduled and not state.destination and (others := primary.other_databases()):
        raise BackupUnavailable(
            f"A backup would also copy the server's other databases: {others}. Run"
            " `objstore backup create` once to accept that."
        )
    programs.installation().directory(primary.major)
    BackupState.change(unavailable="")
    with open_destination() as destination:
        independence.require_outside(destination)
        is_new = destination.description != state.destination
        if is_new or not is_scheduled:
            destination.prepare()
        destination.wait_until_owner(check)
        maintenance.delete_unfinished(destination)
        with primary.lock(archiver.LOCK, check, LOCK_WAIT_S) as is_held:
            _require(is_held)
            if is_new:
                archiver.end_chain(primary, "")
                Backup.objects.all().delete()
                BackupState.change(destination=destination.description)
            # Old WAL comes first: it may have a gap, which this backup has to be behind.
            archiver.catch_up(primary, destination, check)
            chain = archiver.begin_chain(primary) if effective().enabled else ""
        backup_id = names.new_id(primary.now())
        try:
            manifest = _copy(primary, destination, backup_id, chain, timeline, check)
        except BaseException:
            with suppress(StoreError, OSError, DatabaseError):
                if not Backup.objects.exists():
                    BackupState.change(chain="")  # no backup needs this WAL
            with suppress(StoreError, OSError):
                for name in destination.names():
                    if (match := names.OF_BACKUP.fullmatch(name)) and match[1] == backup_id:
                        destination.delete(name)
            raise
        try:
            restore_test.run(destination, manifest.id, check, replay_all=False)
            chain_test.record_pass(BackupState(chain=chain, timeline=timeline).branch)
        finally:
            catalog = maintenance.run(primary, destination, check)
    return catalog.get(manifest.id)


def _copy(
    primary: Primary,
    destination: Destination,
    backup_id: str,
    chain: str,
    timeline: int,
    check: Check,
) -> Manifest:
    started, start_lsn = primary.now(), primary.flushed_lsn()
    connection, variables = primary.tool_arguments()
    command = ["pg_basebackup", *connection, "--pgdata=-", "--format=tar", "--checkpoint=fast"]
    command += [f"--label=objstore {backup_id}", f"--wal-method={'none' if chain else 'fetch'}"]
    parts = size_bytes = stored_bytes = 0
    output = programs.stream(
        primary.major, command, check, silence_s=SILENCE_S, variables=variables
    )
    with closing(output):
        for content in _split(output):
            stored_bytes += destination.write(names.part(backup_id, parts), content)
            parts, size_bytes = parts + 1, size_bytes + len(content)
    end_lsn = primary.flushed_lsn()
    manifest = Manifest(
        id=backup_id,
        started=started,
        # Rounded up, so that the time can be typed as it is printed.
        finished=names.floor_ms(primary.now() + timedelta(milliseconds=1)),
        parts=parts,
        size_bytes=size_bytes,
        stored_bytes=stored_bytes,
        postgresql=primary.major,
        user=primary.user,
        database=primary.database,
        chain=chain,
        timeline=timeline,
        start_lsn=start_lsn - start_lsn % primary.segment_bytes,
        end_lsn=end_lsn,
        segment_bytes=primary.segment_bytes,
    )
    if chain:
        with primary.lock(archiver.LOCK, check, LOCK_WAIT_S) as is_held:
            _require(is_held)
            archiver.catch_up(primary, destination, check)
        if (state := BackupState.load()).chain != chain:
            raise BackupError(f"The backup's WAL could not be archived. {state.wal_error}")
    destination.write(names.info(backup_id), msgspec.json.encode(manifest))
    return manifest


def _split(pieces: Iterable[bytes]) -> Iterator[bytes]:
    buffer, size = bytearray(), envelope.part_bytes()
    for piece in pieces:
        buffer += piece
        while len(buffer) >= size:
            yield bytes(buffer[:size])
            del buffer[:size]
    if buffer:
        yield bytes(buffer)


def _require(is_held: bool) -> None:
    if not is_held:
        raise BackupError("The WAL archiver is stuck. See `objstore jobs list`.")
