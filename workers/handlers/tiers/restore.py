"""Fetches archived versions on request, and drops their local copies when they expire.

Each tier has a job of its own.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from objects.maintenance.indexes import RESTORING
from objects.services.tiers import moves
from objects.tiers import transfers
from objstore_core.jobs.catalogue import RESTORE
from objstore_core.jobs.step import Step
from workers.helpers import lanes, moving
from workers.runtime.context import Context
from workers.runtime.registry import handles

_IS_DUE = (
    f"{RESTORING} AND"
    " coalesce((tiering ->> 'restored_until')::bigint, 0)"
    " <= extract(epoch FROM (SELECT trusted_time(now())))"
)
_TIER = f"CASE WHEN tiering ? 'copy' THEN storage_class ELSE '{moving.LOCAL}' END"


@handles(RESTORE)
def restore(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    moving.require_index("version_restoring")
    if subject:
        where = f"{_IS_DUE} AND {_TIER} = %s"
        yield from moving.run_lane(RESTORE, moves.update_restore, cursor, [subject], where, subject)
        return
    if lanes.is_first_run(cursor, context):
        transfers.retry_now(RESTORE.name)
    wanted = f"SELECT DISTINCT {_TIER} FROM version WHERE {_IS_DUE} AND {moving.IS_NOT_BACKING_OFF}"
    tiers = [tier for (tier,) in moving.rows(wanted, RESTORE.name)]
    failures = partial(moving.failures_since, RESTORE)
    yield from lanes.coordinate(
        RESTORE, tiers, cursor, context, repeats_running=True, failures=failures
    )
