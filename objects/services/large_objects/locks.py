"""A lock on a manifest keeps none of its bytes, so it is accepted only over locked segments."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from buckets.configuration.object_lock import COMPLIANCE, DefaultRetention
from buckets.values import BucketView
from objects.access.absence import Existing
from objects.access.requester import system
from objects.metadata.found import Found, Question
from objects.services.large_objects import assembly, segments
from objects.services.large_objects.finder import SegmentFinder
from objects.services.large_objects.segments import Segment
from objects.store import Store
from objects.values import swift_headers
from objects.values.lock_state import Lock
from objstore_core.base import clock
from objstore_core.base.errors import InvalidRequest, NoSuchBucket

# Segments are written before their manifest, so the same default retention ends earlier for them.
UPLOAD_TIME = timedelta(days=7)


async def check_new_lock(store: Store, selected: Existing, lock: Lock) -> None:
    """Refuse a longer or stricter retention, or a legal hold, that the segments lack."""
    version = selected.version
    if not swift_headers.is_manifest(version.headers) or _covers(version.lock, lock):
        return
    if swift_headers.DYNAMIC in version.headers:
        raise InvalidRequest(
            "A dynamic large object cannot be locked, because its content can change. Lock a copy."
        )
    listed = await assembly.load(store, selected.found)
    if not await _are_locked(store, selected.bucket, listed, lock):
        raise InvalidRequest(
            "This is the manifest of a Swift large object. Lock its segments first, or lock a copy."
        )


async def check_new_static(store: Store, bucket: BucketView, listed: Sequence[Segment]) -> None:
    """Refuse a static manifest that its bucket would retain without its segments."""
    if (default := bucket.configuration.get(DefaultRetention)) is None:
        return
    now = clock.now()
    wanted = Lock(default.mode, max(now, default.until(now) - UPLOAD_TIME))
    if not await _are_locked(store, bucket, listed, wanted):
        raise _unprotected()


async def check_rewritten(store: Store, found: Found) -> None:
    """`check_new_static` for a new version of the static manifest that was found."""
    assert found.bucket is not None
    if found.bucket.configuration.get(DefaultRetention) is not None:
        await check_new_static(store, found.bucket, await assembly.load(store, found))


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


async def _are_locked(
    store: Store, bucket: BucketView, listed: Sequence[Segment], wanted: Lock
) -> bool:
    """As the system, because the right to lock objects does not come with that to read them."""
    found = await assembly.find_all(store, SegmentFinder(system(), bucket.tenant_id), listed)
    return all(_covers(one.version.lock, wanted) for one in found)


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
