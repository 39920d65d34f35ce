"""Takes a base backup of the database when one is due, and keeps the destination in order."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs.catalogue import BACKUP
from objstore_core.jobs.step import Step
from objstore_features.backup import base_backup, control, schedule
from workers.helpers.backups import run_round
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(BACKUP)
def backup(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """A base backup is one step: it cannot be resumed."""
    run_round(base_backup.create if subject == control.REQUESTED else schedule.tick, context)
    yield Step(done=1)
