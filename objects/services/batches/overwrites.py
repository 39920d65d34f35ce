"""Which object a copy or move may replace at its destination."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from core.errors import PreconditionFailed
from objects.metadata.found import Question
from objects.store import Store
from objects.values.draft import Conditions

TAKEN = "An object with this name exists at the destination, and was not replaced."


async def pin(
    store: Store, bucket: str, key: str, conditions: Conditions, unmodified_since: datetime | None
) -> Conditions:
    """Check the destination now, and return the conditions that hold the commit to that check.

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
    return replace(conditions, if_version=current.id)
