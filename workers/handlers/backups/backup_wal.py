"""Archives the WAL that the database has written since the last round."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs.catalogue import BACKUP_WAL
from objstore_core.jobs.step import Step
from objstore_features.backup import archiver, due
from workers.helpers.backups import run_round
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(BACKUP_WAL)
def backup_wal(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The position is kept in `BackupState`, so a round may stop anywhere."""
    if not context.detail.get("full") and due.may_wal_wait():
        yield Step(done=0, cursor=due.IDLE)
        return
    run_round(archiver.archive_new_wal, context)
    yield Step(done=1)
