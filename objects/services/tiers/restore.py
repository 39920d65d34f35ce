"""RestoreObject: asking for an archived version to be made readable."""

from __future__ import annotations

from buckets.access_levels import FREQUENT
from buckets.storage_classes import STANDARD
from objects.access.absence import Existing, authorize_existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.services.tiers import moves
from objects.services.tiers.access import queueing
from objects.store import Store
from objects.tiers import last_read
from objects.values.tier_state import Placement
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidObjectState,
    NoSuchKey,
    RestoreAlreadyInProgress,
    SlowDown,
)

MAX_DAYS = 36_500
# Clients restore these before reading, so that succeeds even where they are only labels.
_ARCHIVE_CLASSES = ("GLACIER", "DEEP_ARCHIVE")
_ATTEMPTS = 5


async def request(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None, days: int | None
) -> tuple[Existing, bool]:
    """Restore for `days`, or permanently to STANDARD. False if only the expiry date changed.

    A version in an archive level of INTELLIGENT_TIERING returns to the frequent level instead.
    """
    parameters = Parameters(version_id=version_id)
    selected = await authorize_existing(store, who, "RestoreObject", bucket, key, parameters)
    return selected, await queue(store, selected.found, days)


async def queue(store: Store, found: Found, days: int | None) -> bool:
    """`request` for a version that the caller has found and authorized."""
    if days is not None and not 1 <= days <= MAX_DAYS:
        raise InvalidArgument(f"The days of a restore must be between 1 and {MAX_DAYS}.")
    for _ in range(_ATTEMPTS):
        bucket, version = moves.subject(found)
        state, name = version.tiering, version.storage_class
        is_in_archive_class = name in _ARCHIVE_CLASSES or bucket.storage_class(name).is_remote
        if not is_in_archive_class and state.archive_status is None:
            raise InvalidObjectState("The object is not archived.", storage_class=name)
        if state.is_restoring:
            raise RestoreAlreadyInProgress()
        is_new = days is None or state.restored_until is None
        if state.archive_status is not None:
            if days is not None:
                raise InvalidArgument(
                    f"Leave out the days: an {name} object returns to the frequent tier for good."
                )
            await store.control(last_read.touch, bucket.id, version.id)
            state, event = queueing.queued_for(bucket, state, FREQUENT), "restore_requested"
        elif days is None:
            state, event = state._replace(target=STANDARD), "restore_requested"
        elif moves.is_on_drives(version):
            state, event = state.restored_for(days), "restored"
        else:
            state, event = state._replace(restore_days=days), "restore_requested"
        placement = Placement(name, version.storage_policy, state)
        if await moves.commit(store, found, placement, event if is_new else None):
            return is_new
        check, found = found.check, await store.decide_again(found)
        found.check = check
        if found.version is None or found.version.is_marker:
            raise NoSuchKey(key=found.question.key)
    raise SlowDown()
