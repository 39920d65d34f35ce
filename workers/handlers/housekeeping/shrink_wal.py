"""Has an idle embedded PostgreSQL give up the WAL files of its last busy period.

A checkpoint renames old files for future use, as many as its estimate of the load calls for. That
estimate falls by a tenth at each checkpoint, and a renamed file goes only after it has been used.
This job speeds up both. It changes no setting, and only PostgreSQL removes files.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from typing import Any

from objstore_core.base.db.conninfo import Connection
from objstore_core.jobs.catalogue import BACKUP_WAL, SHRINK_WAL
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import DatabaseDisk
from objstore_core.jobs.step import GiveUp, NotYet, Step
from storage_nodes.cluster import database_disks
from storage_nodes.journal.checking import database
from workers.runtime import stopping
from workers.runtime.context import Context
from workers.runtime.registry import handles

_FILE_BYTES = 16 << 20
_ESTIMATE_DECAY = 0.9
_MANUAL_ROUNDS, _MANUAL_PAUSE_S = 30, 10

_LAG_BYTES = """
SELECT coalesce(pg_current_wal_lsn() - min(lsn), 0) FROM (
    SELECT restart_lsn FROM pg_replication_slots
    UNION ALL SELECT write_lsn FROM pg_stat_replication) readers (lsn)
"""
# Skipped files count as lag, so a round takes at most a quarter of what a slot may keep.
_FILES_TO_SKIP = """
SELECT (least(sum(size) - pg_size_bytes(current_setting('min_wal_size')) + max(size), 512 << 20,
              nullif(pg_size_bytes(current_setting('max_slot_wal_keep_size')), -1) / 4)
        / max(size))::integer
  FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' AND name > pg_walfile_name(pg_current_wal_lsn())
"""
# This slot is temporary: it also goes if the connection ends.
_HOLD_FILES = """
SELECT (pg_create_physical_replication_slot('shrink_' || pg_backend_pid(), true, true)).slot_name
  FROM pg_replication_slots HAVING count(*) + 2 < current_setting('max_replication_slots')::integer
"""


@handles(SHRINK_WAL)
def shrink_wal(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One round. The scheduler queues another while there is a surplus."""
    with database.connect() as connection:

        def is_idle() -> bool:
            context.check()
            is_quiet = _one(connection, "SELECT time_without_changes() > interval '1 min'")
            return is_quiet and not stopping.is_requested()

        if _one(connection, "SELECT surplus_wal_bytes()") and is_idle() and _standbys_have_room():
            release_files(connection, is_idle)
            if _has_lagging_reader(connection):  # an idle store otherwise puts archiving off
                enqueue(BACKUP_WAL, detail={"full": True})
        # An operator's command is itself a change, so its first rounds never find the store idle.
        if context.detail.get("full") and _one(connection, "SELECT surplus_wal_bytes()"):
            yield from _repeat((cursor or 0) + 1)
    yield Step(done=1, total=1)


def _repeat(rounds: int) -> Iterator[Step]:
    yield Step(done=0, total=1, cursor=rounds % _MANUAL_ROUNDS)
    if rounds < _MANUAL_ROUNDS:
        raise NotYet("waiting for an idle minute and the WAL's readers", after_s=_MANUAL_PAUSE_S)
    raise GiveUp(
        "Spare WAL files remain. The store must be idle, the WAL archive and the standbys up to"
        " date, and no standby low on space."
    )


def release_files(connection: Connection, is_idle: Callable[[], bool]) -> None:
    """Remove the used files, and skip spare ones, which the next call then removes."""
    if _has_lagging_reader(connection):
        return
    most_bytes = _one(connection, "SELECT sum(size)::bigint FROM pg_ls_waldir()")
    # While the estimate is high, the slot keeps the checkpoints from renaming more files.
    slots = connection.execute(_HOLD_FILES).fetchall()
    for _ in range(math.ceil(math.log(_FILE_BYTES / most_bytes, _ESTIMATE_DECAY))):
        if is_idle():
            connection.execute("CHECKPOINT")
    for slot in slots:
        connection.execute("SELECT pg_drop_replication_slot(%s)", slot)
    if not is_idle():
        return
    connection.execute("CHECKPOINT")
    for _ in range(_one(connection, _FILES_TO_SKIP) or 0):
        if is_idle():
            # A switch needs a record in the file. Its commit also waits for a synchronous standby.
            connection.execute("SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()")


def _standbys_have_room() -> bool:
    """A standby receives each skipped file in full, and may have no spare one to put it in."""
    return all(one.state == DatabaseDisk.OK for one in database_disks.current() if one.is_standby)


def _has_lagging_reader(connection: Connection) -> bool:
    return bool(_one(connection, _LAG_BYTES) > _FILE_BYTES)


def _one(connection: Connection, query: str) -> Any:
    [(value,)] = connection.execute(query)
    return value
