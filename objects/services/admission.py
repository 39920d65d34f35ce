"""What every API does between authenticating a request and calling its service: rate limits."""

from __future__ import annotations

from objects.access.authorization import check_standing as check_standing
from objects.access.authorization import find
from objects.access.requester import Requester
from objects.access.screening import is_member, screen
from objects.metadata.found import Found, Question
from objects.store import Store
from objstore_core.base.errors import StoreError
from objstore_core.base.io import transfers

# A stranger passes `screen` with these, without having any right in the bucket.
_OPEN_TO_STRANGERS = frozenset({"CreateBucket", "DeleteObjects", "ReplicateObjects", None})
_READS = frozenset({"GetObject", "HeadObject"})


async def admit(
    store: Store,
    who: Requester,
    bucket: str | None,
    operation: str | None = None,
    key: str | None = None,
    version_id: str | None = None,
) -> None:
    """Count a request against its caller's limits, and the bucket's if it may use the bucket.

    Given the operation, this also refuses what is certain to be denied. Such a request counts
    against its caller only, so that strangers cannot use up a bucket's allowance. If it is not yet
    known whether a stranger may use the bucket, the service that authorizes the request counts it.
    """
    found = who.found or await _limits(store, who, bucket)
    transfer, party = transfers.current.get(), found.caller or found.bucket
    if operation is not None and operation in _OPEN_TO_STRANGERS:
        party = found.caller
    if transfer is not None and party is not None:
        transfer.owner = party.tenant_id.int
    if operation is not None and not _is_left_to_service(found, who, operation):
        try:
            screen(found, who, operation, key, version_id)
        except StoreError:
            await store.limiter.admit(found.caller, None)
            raise
    used = found.bucket
    if operation in _OPEN_TO_STRANGERS and not is_member(found):
        used, who.counted = None, set()
    elif used is not None and who.found is None:
        who.counted = {used.id}
    await store.limiter.admit(found.caller, used)


def may_use_remembered(
    found: Found, who: Requester, operation: str, key: str | None, version_id: str | None
) -> bool:
    """Whether a small write can go on with a remembered look-up. A refusal needs a fresh one."""
    if not _gains_nothing_from_screening(found):
        try:
            screen(found, who, operation, key, version_id)
        except StoreError:
            return False
    return True


def _is_left_to_service(found: Found, who: Requester, operation: str) -> bool:
    if found.is_remembered:
        return who.found is not None  # `may_use_remembered` has passed it
    return operation in _READS and _gains_nothing_from_screening(found)


def _gains_nothing_from_screening(found: Found) -> bool:
    """For a request without a large body: the bucket's own tenant uses up no allowance."""
    caller, bucket = found.caller, found.bucket
    if caller is None or bucket is None:
        return False
    return bucket.rate_limit is None and caller.tenant_id.int == bucket.tenant_id.int


async def refuse_early(store: Store, who: Requester, operation: str, bucket: str) -> None:
    """Refuse what is certain to be denied, before the API spends work on its input."""
    screen(await find(store, who, bucket), who, operation, None)


async def _limits(store: Store, who: Requester, bucket: str | None) -> Found:
    """The limits that the previous request found will do, which saves a look-up."""
    store.limiter.refuse_if_blocked(who.credential, bucket)
    question = Question(who.credential, bucket)
    return store.remembered(question) or await store.look(question)
