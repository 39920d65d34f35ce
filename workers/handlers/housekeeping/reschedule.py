"""After the clock was set back, brings the stored times that would delay work to the present.

The clock may be wrong now, so this changes no time from which data expires, and no lease that
another cell relies on. Where a time is journaled, its reader ignores a future value instead.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import RESCHEDULE
from objstore_core.jobs.step import Step
from workers.runtime.context import Context
from workers.runtime.registry import handles

BATCH = 5000
COLUMNS = (
    ("axes_accessattempt", "attempt_time"),
    ("node", "last_seen"),
    ("node", "restarting_until"),
    ("drive", "last_seen"),
    ("drive", "gone_since"),
    ("database_disk", "measured"),
    ("job", "changed"),
    ("job_done", "finished"),
    ("backup_state", "created"),
    ("cdn_purge", "due"),
    ("event_delivery", "retry_at"),
    ("event_target", "retries_after"),
    ("identity_sync", "succeeded"),
    ("import_item", "retry_at"),
    ("namespace_cell_status", "seen"),
    ("namespace_mirror", "scanned"),
    ("namespace_mirror", "access_sent"),
    ("namespace_pending", "retry_at"),
    ("replication_transfer", "retry_at"),
    ("tier_transfer", "retry_at"),
    ("remote_copy", "checked"),
    ("segment_shard", "noticed"),
    ("access_key_use", "at"),
    ("request_watch", "expires_at"),
)
# The condition is repeated because two partitions can have the same ctid.
_PULL_BACK = """
UPDATE {table} SET {column} = now()
 WHERE {column} > now() + interval '1 minute' AND ctid = ANY (ARRAY(
    SELECT ctid FROM {table} WHERE {column} > now() + interval '1 minute' LIMIT %s))
"""


@handles(RESCHEDULE)
def reschedule(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The cursor is the index of a column."""
    for index, (table, column) in list(enumerate(COLUMNS))[cursor or 0 :]:
        while statements.changed(_PULL_BACK.format(table=table, column=column), BATCH) >= BATCH:
            yield Step(done=index, total=len(COLUMNS), cursor=index)
    yield Step(done=len(COLUMNS), total=len(COLUMNS), cursor=len(COLUMNS))
