"""Which object a copy or move may replace at its destination."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from objects.metadata.found import Question
from objects.store import Store
from objects.values.draft import Conditions
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import PreconditionFailed

TAKEN = "An object with this name exists at the destination, and was not replaced."
_WRITTEN_SINCE = "SELECT 1 FROM version WHERE id = %s AND -rank >= %s"


async def pin(
    store: Store,
    bucket: str,
    key: str,
    conditions: Conditions,
    unmodified_since: datetime | None,
    before_seq: int | None = None,
) -> Conditions:
    """Check the destination now, and return the conditions that hold the commit to that check.

    A guarded job also keeps what was committed since its `before_seq`, which the modification time
    cannot tell: it has whole seconds, and a replica or an imported object has that of its source.

    The caller must have authorized the write: the error reveals that the object exists.
    """
    if conditions.as_json() is None and unmodified_since is None:
        return conditions
    current = (await store.look(Question(None, bucket, key, wants_version=True))).version
    if current is None or current.is_marker:
        return Conditions(if_none_match="*")
    if (
        conditions.if_none_match
        or (conditions.if_match is not None and conditions.if_match.strip('"') != current.etag)
        or (unmodified_since is not None and current.last_modified > unmodified_since)
    ):
        raise PreconditionFailed(TAKEN)
    if before_seq is not None and await store.lanes.fetch_one(
        LISTING, _WRITTEN_SINCE, (current.id, before_seq)
    ):
        raise PreconditionFailed(TAKEN)
    return replace(conditions, if_version=current.id)
