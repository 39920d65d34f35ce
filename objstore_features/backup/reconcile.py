"""Making a restored database agree with the drives and tiers, before the store starts on it.

The drives are locked meanwhile, so no node purges their trash, and every shard that the database
needs has its name back before one runs again.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from objects.tiers import remote
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import StoreError
from objstore_core.jobs.catalogue import COLLECT, COLLECT_REMOTE
from storage_nodes.journal.rebuild import directories as drives
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.shards import Reconciler

MAX_LISTED = 10_000
_PARALLEL_CHECKS = 8

_PAUSE = """
INSERT INTO job_family (name, paused, changed) VALUES (%s, true, now())
ON CONFLICT (name) DO UPDATE SET paused = true, changed = now()
"""
# Files of the abandoned future have epochs that the restored sequence would hand out again.
_SKIP_EPOCHS = """
SELECT setval('layout_epoch_seq', greatest(last_value, %s) + %s) FROM layout_epoch_seq
"""
_EPOCH_MARGIN = 100_000
_LIVE_COPIES = """
SELECT id, version_id, least(size, chunk_bytes) FROM remote_copy r
 WHERE state = 'live' AND tier_id = %s AND chunks > 0 AND id > %s ORDER BY id LIMIT 1000
"""
# A version can be read from either its extents or its remote copy.
_UNREADABLE = """
WITH broken AS (
    SELECT DISTINCT version_id AS id FROM extent WHERE segment_id = ANY (%(segments)s::uuid[])
), gone AS (
    SELECT unnest(%(versions)s::uuid[]) AS id
    UNION
    SELECT jsonb_array_elements_text(shared_by)::uuid FROM remote_copy
     WHERE state = 'live' AND version_id = ANY (%(versions)s::uuid[])
), lost AS (
    SELECT id FROM broken WHERE NOT EXISTS (
        SELECT FROM version v JOIN remote_copy r ON r.id = (v.tiering ->> 'copy')::uuid
         WHERE v.id = broken.id AND r.state = 'live')
    UNION
    SELECT id FROM gone
     WHERE id IN (SELECT id FROM broken)
        OR NOT EXISTS (SELECT FROM extent WHERE version_id = gone.id)
)
SELECT b.name, v.key, v.id, v.is_null, count(*) OVER ()
  FROM lost JOIN version v USING (id) JOIN bucket b ON b.id = v.bucket_id
 ORDER BY b.name, v.key, v.rank LIMIT %(most)s
"""
_ON_MINIO_VOLUME = """
SELECT id, regexp_replace(tiering ->> 'source', '/$', '__XLDIR__') FROM version
 WHERE tiering ? 'source'
"""
_BROKEN_UPLOADS = """
SELECT count(DISTINCT p.upload_id) FROM extent e JOIN part p ON p.id = e.part_id
 WHERE e.segment_id = ANY (%s::uuid[])
"""


@dataclass
class _OutcomeFields:
    """The fields are an interface: `backup restore --json` prints them."""

    shards_from_trash: int = 0
    shards_to_repair: int = 0
    files_quarantined: int = 0
    unreadable_count: int = 0
    # The first `MAX_LISTED`, each with bucket, key and version_id.
    unreadable: list[dict[str, Any]] = field(default_factory=list)
    broken_uploads: int = 0
    drives_missing: list[str] = field(default_factory=list)
    tiers_unreachable: dict[str, str] = field(default_factory=dict)
    collection_paused: bool = False
    notes: list[str] = field(default_factory=list)


class Outcome(_OutcomeFields):
    """What `reconcile` did and found."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        # Release 0.3.0 had no `files_quarantined`, so its fourth argument is `unreadable`.
        if len(args) > 3 and not isinstance(args[3], int):
            args = (*args[:2], 0, *args[2:])
        super().__init__(*args, **kwargs)

    @property
    def is_incomplete(self) -> bool:
        """Whether the data of some object was not found, or could not be looked for."""
        return bool(self.unreadable_count or self.tiers_unreachable)


def trash_horizon(directories: Sequence[Directory]) -> datetime | None:
    """The drives have all data for any time after this one. None if they have purged nothing."""
    times = [at for directory in directories if (at := directory.purged_until()) is not None]
    return datetime.fromtimestamp(max(times), UTC) if times else None


def reconcile(
    connection: Connection,
    directories: Sequence[Directory],
    *,
    quarantine: bool = False,
    may_pause: bool = True,
) -> Outcome:
    """The steps after a restore, in one transaction. No part of the store may be running.

    With `quarantine`, files that the database does not know are kept there.
    """
    drives.survey(directories)
    report = Report()
    with connection.transaction():
        # The journal begins a new history, and backups a new chain.
        connection.execute("DELETE FROM journal_state")
        connection.execute("DELETE FROM backup")
        connection.execute(
            "UPDATE backup_state SET chain = '', archived = NULL, attempted = NULL, failures = 0,"
            " error = '', wal_error = '', maintained = NULL, created = now()"
        )
        shards = Reconciler(connection, directories, report)
        segments = shards.after_restore(quarantine=quarantine)
        trashed = [name.epoch for directory in directories for name in directory.trashed]
        newest_epoch = max([shards.newest_epoch, *trashed])
        connection.execute(_SKIP_EPOCHS, (newest_epoch, _EPOCH_MARGIN))
        outcome = Outcome(
            shards_from_trash=report.shards_restored,
            shards_to_repair=report.shards_missing,
            files_quarantined=len(report.quarantined),
            drives_missing=report.drives_missing,
            notes=[note.replace("in the journal", "in the backup") for note in report.notes],
        )
        versions = asyncio.run(_lost_remote_copies(connection, outcome))
        lost = unreadable(connection, segments, versions + _lost_minio_files(connection))
        outcome.unreadable, outcome.unreadable_count = lost.unreadable, lost.unreadable_count
        outcome.broken_uploads = connection.execute(_BROKEN_UPLOADS, (segments,)).fetchall()[0][0]
        # What the database does not know of may be the only copy of what it cannot read.
        if may_pause and outcome.is_incomplete:
            outcome.collection_paused = True
            for family in (COLLECT, COLLECT_REMOTE):
                connection.execute(_PAUSE, (family.name,))
    return outcome


def unreadable(
    connection: Connection, segments: Sequence[UUID | str], versions: Sequence[UUID] = ()
) -> Outcome:
    """Names the versions that need these segments, or the remote copies of these versions."""
    outcome = Outcome()
    lost = {"segments": segments, "versions": list(versions), "most": MAX_LISTED}
    for bucket, key, version, is_null, count in connection.execute(_UNREADABLE, lost):
        version_id = "null" if is_null else version.hex
        outcome.unreadable.append({"bucket": bucket, "key": key, "version_id": version_id})
        outcome.unreadable_count = count
    return outcome


def _lost_minio_files(connection: Connection) -> list[UUID]:
    """The versions whose files on MinIO's volume a conversion has deleted since."""
    lost = []
    for (roots,) in connection.execute("SELECT paths FROM minio_volume").fetchall():
        for version, source in connection.cursor().stream(_ON_MINIO_VOLUME):
            # An unreadable drive is no proof of a copy, and a reported loss pauses collection.
            if not any(os.path.exists(f"{root}/{source}/xl.meta") for root in roots):
                lost.append(version)
    return lost


async def _lost_remote_copies(connection: Connection, outcome: Outcome) -> list[UUID]:
    """The versions whose remote copy is gone. Blobs are deleted from the first on."""
    lost: list[UUID] = []
    tiers = "SELECT name, backend, options, host_key FROM storage_class WHERE backend <> ''"
    for name, backend, options, host_key in connection.execute(tiers).fetchall():
        after = UUID(int=0)
        try:
            while page := connection.execute(_LIVE_COPIES, (name, after)).fetchall():
                tier = remote.connect(name, backend, bytes(options), host_key)
                await tier.check()
                for at in range(0, len(page), _PARALLEL_CHECKS):
                    batch = page[at : at + _PARALLEL_CHECKS]
                    checks = (tier.has(remote.blob_name(copy, 0), size) for copy, _, size in batch)
                    found = zip(batch, await asyncio.gather(*checks), strict=True)
                    lost += [row[1] for row, is_there in found if not is_there]
                after = page[-1][0]
        except StoreError as error:
            outcome.tiers_unreachable[name] = error.message
    return lost
