"""A lock on a manifest keeps none of its bytes, so its segments are locked first, or it fails."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import timedelta

from buckets.configuration.object_lock import COMPLIANCE, DefaultRetention
from buckets.values import BucketView
from objects.access.absence import Existing, authorize_existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester, system
from objects.engine.amending import amend
from objects.metadata.found import Found, Question
from objects.services.large_objects import assembly, placement, segments
from objects.services.large_objects.finder import SegmentFinder
from objects.services.large_objects.segments import Segment
from objects.store import Store
from objects.values import swift_headers
from objects.values.lock_state import Lock
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidRequest, NoSuchBucket
from objstore_core.base.io import progress

# Segments are written before their manifest, so the same default retention ends earlier for them.
UPLOAD_TIME = timedelta(days=7)
# A manifest's default retention begins with its commit, after that of the segments was extended.
_COMMIT_TIME = timedelta(minutes=10)
_AT_ONCE = 32


async def check_new_lock(
    store: Store, selected: Existing, lock: Lock, who: Requester | None = None
) -> None:
    """Give the segments a manifest's new retention or legal hold as `who`, or refuse it."""
    version = selected.version
    if not swift_headers.is_manifest(version.headers) or _covers(version.lock, lock):
        return
    if swift_headers.DYNAMIC in version.headers:
        raise InvalidRequest(
            "A dynamic large object cannot be locked, because its content can change. Lock a copy."
        )
    listed = await assembly.load(store, selected.found)
    lacking = _lacking(await _find(store, selected.bucket, listed), lock)
    plans = [await _authorized(store, who, one, lock) for one in lacking]
    if not all(plans) or not all(_can_take(one.version.lock, lock) for one in lacking):
        raise InvalidRequest(
            "This is the manifest of a Swift large object, and its segments cannot be given this"
            " lock. Lock them first, or lock a copy."
        )
    await _lock_all(store, [(one, lock) for one in plans if one])


async def check_new_static(
    store: Store, bucket: BucketView, listed: Sequence[Segment], who: Requester | None = None
) -> None:
    """Retain the segments for as long as the bucket will retain their manifest, or refuse it.

    They must be retained already. Outside the bucket and its segment containers, extending that
    takes the rights of `who`.
    """
    if (default := bucket.configuration.get(DefaultRetention)) is None:
        return
    now = clock.now()
    found = await _find(store, bucket, listed)
    if _lacking(found, Lock(default.mode, max(now, default.until(now) - UPLOAD_TIME))):
        raise _unprotected()
    until, plans = default.until((now + _COMMIT_TIME).replace(microsecond=0)), []
    for one in _lacking(found, Lock(default.mode, until)):
        lock = Lock(one.version.lock.mode, until)
        is_own = placement.is_bound_by(one.bucket, bucket)
        if (allowed := one if is_own else await _authorized(store, who, one, lock)) is None:
            raise AccessDenied(
                "The segments must be retained as long as their manifest. In another container,"
                " that needs s3:PutObjectRetention."
            )
        plans.append((allowed, lock))
    await _lock_all(store, plans)


async def check_rewritten(store: Store, found: Found, who: Requester | None = None) -> None:
    """`check_new_static` for a new version of the static manifest that was found."""
    assert found.bucket is not None
    if found.bucket.configuration.get(DefaultRetention) is not None:
        await check_new_static(store, found.bucket, await assembly.load(store, found), who)


async def check_new_dynamic(store: Store, bucket: BucketView, header: str) -> None:
    """Refuse a dynamic manifest that its bucket would retain for longer than its segments."""
    if (default := bucket.configuration.get(DefaultRetention)) is None:
        return
    container, _ = swift_headers.dynamic_source(header)
    try:
        name = await segments.bucket_of(store, bucket.tenant_id, container)
    except NoSuchBucket:
        raise _unprotected() from None
    holder = (await store.look(Question(None, name))).bucket
    theirs, now = holder.configuration.get(DefaultRetention) if holder else None, clock.now()
    wanted = Lock(default.mode, default.until(now))
    if theirs is None or not _covers(Lock(theirs.mode, theirs.until(now)), wanted):
        raise _unprotected()


async def _find(store: Store, bucket: BucketView, listed: Sequence[Segment]) -> list[Existing]:
    """As the system, because the right to lock objects does not come with that to read them."""
    return await assembly.find_all(store, SegmentFinder(system(), bucket.tenant_id), listed)


def _lacking(found: Sequence[Existing], wanted: Lock) -> list[Existing]:
    return [one for one in found if not _covers(one.version.lock, wanted)]


def _can_take(lock: Lock, wanted: Lock) -> bool:
    """A retention in force keeps its mode, since compliance must last only as long as was asked."""
    return bool(wanted.hold) or not lock.is_retained or lock.mode == wanted.mode


async def _authorized(
    store: Store, who: Requester | None, segment: Existing, lock: Lock
) -> Existing | None:
    """The segment as found for `who`, if that may give it this lock."""
    if who is None or not segment.bucket.object_lock:
        return None
    operation = "PutObjectLegalHold" if lock.hold else "PutObjectRetention"
    name, key = segment.bucket.name, segment.found.question.key
    assert key is not None
    parameters = Parameters(version_id=segment.version.wire_id, lock=lock)
    who = segments.within(who, segment.bucket.tenant_id)
    progress.advance()
    try:
        return await authorize_existing(store, who, operation, name, key, parameters)
    except AccessDenied:
        return None


async def _lock_all(store: Store, plans: Sequence[tuple[Existing, Lock]]) -> None:
    async def lock_one(segment: Existing, lock: Lock) -> None:
        key = segment.found.question.key
        assert key is not None
        retention = {"lock_mode": lock.mode, "lock_until": lock.until}
        await amend(store, segment.found, key, {"lock_hold": True} if lock.hold else retention)

    for start in range(0, len(plans), _AT_ONCE):
        await asyncio.gather(*(lock_one(*plan) for plan in plans[start : start + _AT_ONCE]))


def _covers(lock: Lock, wanted: Lock) -> bool:
    if wanted.hold:
        return bool(lock.hold)
    if wanted.until is None:
        return True
    is_strict_enough = lock.mode in (COMPLIANCE, wanted.mode)
    return is_strict_enough and lock.until is not None and lock.until >= wanted.until


def _unprotected() -> InvalidRequest:
    return InvalidRequest(
        "The container has a default retention that the segments lack. Give their container the"
        " same default retention, and upload them again."
    )
