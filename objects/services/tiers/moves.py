"""Moves one version's data, a step at a time. Its id, ETag, checksums and time stay the same.

The new data is durable before a compare-and-set replaces the old. Whatever a move asks for, the
database keeps the local data of a version that is locked or whose remote copy is damaged.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from enum import IntEnum
from typing import Any

from buckets.access_levels import ARCHIVE_TIERS, FREQUENT, INTELLIGENT_TIERING, is_colder
from buckets.models import StorageClass
from buckets.storage_classes import STANDARD
from buckets.values import BucketView
from objects.engine.writing import commit_taken
from objects.ingest.intake import Taken
from objects.metadata.commits import Row
from objects.metadata.found import Found, VersionView
from objects.metadata.outcomes import refusal
from objects.models import RemoteCopy, Transfer
from objects.services import table_guard
from objects.store import Store
from objects.tiers import copies, last_read, remote, transfers
from objects.tiers.registered import checked_tier
from objects.tiers.stream import StoredRange
from objects.values.draft import Draft
from objects.values.tier_state import Placement, Tiering
from objstore_core.base import clock
from objstore_core.base.errors import PreconditionFailed
from objstore_core.jobs.catalogue import CONVERT, REENCODE, RESTORE, TRANSITION, Family
from storage_nodes.policy import policy as policy_named

# The most that one step writes to the drives, in blobs. From a slow tier it takes fewer.
STEP_CHUNKS = 8


class Result(IntEnum):
    # There was nothing to do, or the version changed meanwhile.
    UNCHANGED = 0
    MOVED = 1
    # Progress is saved; call again with a fresh look-up.
    UNFINISHED = 2


async def transition(store: Store, found: Found) -> Result:
    """Move the version to the class that it is queued for.

    One that is queued for the tier that it is on needs a local copy, or a new remote one.
    """
    bucket, version = subject(found)
    state = version.tiering
    if state.target is None:
        return Result.UNCHANGED
    if bucket.plan.is_warehouse and await _would_break_a_table(store, found):
        return await cancel(store, found)
    if state.next_level is not None:
        return await _change_level(store, found, state.next_level)
    if state.tier == state.target:
        # It leaves INTELLIGENT_TIERING for the tier that it is on already.
        relabelled = Placement(
            state.target, version.storage_policy, Tiering(state.target, state.copy)
        )
        is_moved = await commit(store, found, relabelled, "transition")
        return Result.UNFINISHED if is_moved else Result.UNCHANGED
    if not bucket.storage_class(state.target).is_remote:
        placement = Placement(state.target, bucket.policy_for(state.target))
        event = "restored" if state.target == STANDARD else "transition"
        return await _store_locally(store, TRANSITION, found, placement, event)
    stays = state.target == version.storage_class and state.copy is not None
    after = state._replace(target=None) if stays else state
    if not is_on_drives(version) and await store.control(_needs_local_copy, version, state.target):
        policy = bucket.policy_for(version.storage_class, state.level)
        placement = Placement(version.storage_class, policy, after)
        result = await _store_locally(store, TRANSITION, found, placement, None)
        return result if stays or result != Result.MOVED else Result.UNFINISHED
    if stays and not (is_on_drives(version) and (await _copy_of(store, version)).problem):
        return await commit(store, found, placement_of(version)._replace(tiering=after), None)
    moved = state._replace(target=None, level=None, tier=None)
    placement = Placement(state.target, version.storage_policy, moved)
    is_new_class = state.target != version.storage_class
    return await _store_remotely(
        store, found, state.target, placement, "transition" if is_new_class else None
    )


def target_of(bucket: BucketView, level: str) -> str:
    """What a move to an access level is queued for: its remote tier, or else the class itself."""
    place = bucket.access_levels.get(level)
    return (place and place.tier) or INTELLIGENT_TIERING


def is_misdirected(bucket: BucketView, state: Tiering) -> bool:
    """Whether a version is queued for a level that has since been unmapped or mapped elsewhere."""
    level = state.next_level
    if level is None or level == FREQUENT or (level == state.level and state.target == state.tier):
        return False
    return level not in bucket.access_levels or state.target != target_of(bucket, level)


async def cancel(store: Store, found: Found) -> Result:
    """Take the version out of the queue of the `transition` job."""
    _, version = subject(found)
    unqueued = version.tiering._replace(target=None, next_level=None)
    return await commit(store, found, placement_of(version)._replace(tiering=unqueued), None)


async def _would_break_a_table(store: Store, found: Found) -> bool:
    """The move may have been queued before the table was registered, or its catalog turned on."""
    bucket, version = subject(found)
    state, key = version.tiering, found.question.key
    assert key is not None
    assert state.target is not None
    if state.next_level is not None:
        archives = state.next_level in ARCHIVE_TIERS and state.next_level != state.level
    else:
        is_new_class = state.target != version.storage_class
        archives = is_new_class and table_guard.is_archive(bucket.storage_class(state.target))
    return archives and version.is_latest and (await table_guard.load(store, bucket)).protects(key)


async def _change_level(store: Store, found: Found, level: str) -> Result:
    """Move an INTELLIGENT_TIERING version to a level, or to where its own level is now."""
    bucket, version = subject(found)
    state, present = version.tiering, version.tiering.level or FREQUENT
    assert state.target is not None
    if not await _is_still_wanted(store, found, level):
        return await cancel(store, found)
    event = "archived" if level in ARCHIVE_TIERS and level != present else None
    policy = bucket.policy_for(INTELLIGENT_TIERING, level)
    if state.target == INTELLIGENT_TIERING:
        after = Tiering(level=None if level == FREQUENT else level)
        placement = Placement(INTELLIGENT_TIERING, policy, after)
        event = "restored" if state.is_restoring else event
        return await _store_locally(store, TRANSITION, found, placement, event)
    is_kept_well = is_on_drives(version) and version.storage_policy == policy
    if not is_kept_well and await store.control(_needs_local_copy, version, state.target):
        kept = Placement(INTELLIGENT_TIERING, policy, state)
        result = await _store_locally(store, TRANSITION, found, kept, None)
        return Result.UNFINISHED if result == Result.MOVED else result
    after = Tiering(copy=state.copy, level=level, tier=state.target)
    placement = Placement(INTELLIGENT_TIERING, version.storage_policy, after)
    is_there = state.tier == state.target
    if is_there and not (is_on_drives(version) and (await _copy_of(store, version)).problem):
        return await commit(store, found, placement, event)
    return await _store_remotely(store, found, state.target, placement, event)


async def _is_still_wanted(store: Store, found: Found, level: str) -> bool:
    """A queued move may have waited long. A read or a changed setting since then cancels it."""
    bucket, version = subject(found)
    state, key = version.tiering, found.question.key
    assert key is not None
    if is_misdirected(bucket, state):
        return False
    if level in (FREQUENT, state.level):
        return True
    idle_days = await store.control(last_read.idle_days, version.id)
    due = last_read.level_due(bucket, key, version.tags, idle_days)
    # Not merely `due` or colder: a bucket may have withdrawn one of the two archive levels.
    return due == level or (level not in ARCHIVE_TIERS and is_colder(due, level))


async def update_restore(store: Store, found: Found) -> Result:
    """Fetch the version if a restore was requested, or drop a restored copy that has expired."""
    bucket, version = subject(found)
    state, name = version.tiering, version.storage_class
    if state.restore_days is not None:
        placement = Placement(name, bucket.policy_for(name), state)
        return await _store_locally(store, RESTORE, found, placement, "restored")
    if state.restored_until is None or state.restored_until > clock.now().timestamp():
        return Result.UNCHANGED
    placement = Placement(name, version.storage_policy, Tiering(state.target, state.copy))
    # If the remote copy looks wrong the local one stays, and `scrub_remote` decides.
    drops = state.copy is not None and await _looks_whole(store, found)
    if drops is None:
        return Result.UNFINISHED
    return await commit(store, found, placement, "restore_expired", drops_local=drops)


async def reencode(store: Store, found: Found) -> Result:
    """Rewrite local data under the policy that a new object of its class would get.

    It never reads from a tier, and needs no key.
    """
    bucket, version = subject(found)
    policy = bucket.policy_for(version.storage_class, version.tiering.level)
    if policy == version.storage_policy or not is_on_drives(version):
        return Result.UNCHANGED
    placement = Placement(version.storage_class, policy, version.tiering)
    return await _store_locally(store, REENCODE, found, placement, None)


async def convert(store: Store, found: Found, policy: str) -> Result:
    """Copy a version from MinIO's volume to the drives."""
    _, version = subject(found)
    if version.tiering.source is None:
        return Result.UNCHANGED
    placement = Placement(version.storage_class, policy, version.tiering)
    return await _store_locally(store, CONVERT, found, placement, None)


async def commit(
    store: Store,
    found: Found,
    placement: Placement,
    event: str | None,
    *,
    drops_local: bool = False,
) -> Result:
    """Record a placement that needs no new local data."""
    row = _row(found, placement, event)
    if drops_local:
        row.body["extents"] = []
    return await _commit_row(store, found, row)


def subject(found: Found) -> tuple[BucketView, VersionView]:
    assert found.bucket is not None
    assert found.version is not None
    return found.bucket, found.version


def placement_of(version: VersionView) -> Placement:
    """Where the version is now."""
    return Placement(version.storage_class, version.storage_policy, version.tiering)


def is_on_drives(version: VersionView) -> bool:
    """Whether the drives hold the data, even if only as the kept copy of an archived version."""
    return version.tiering.is_local or bool(version.locations)


def change(before: Placement, after: Placement, event: str | None) -> dict[str, Any]:
    """The part of a `move` row's body that says what changes."""
    return {"expected": before.to_json(), "set": after.to_json(), "event": event}


async def _store_remotely(
    store: Store, found: Found, tier_name: str, placement: Placement, event: str | None
) -> Result:
    copy = await copies.write_step(store, found, tier_name)
    if copy is None:
        return Result.UNFINISHED
    state = placement.tiering.without_source()._replace(copy=str(copy.id))
    placement = placement._replace(tiering=state)
    try:
        return await commit(store, found, placement, event, drops_local=not state.is_local)
    finally:
        if copy.size <= copy.chunk_bytes:  # a larger one is kept for the next attempt
            await store.control(copies.release, copy)


async def _store_locally(
    store: Store, job: Family, found: Found, placement: Placement, event: str | None
) -> Result:
    _, version = subject(found)
    placement = placement._replace(tiering=placement.tiering.without_source())
    if is_on_drives(version) and version.storage_policy == placement.storage_policy:
        return await commit(store, found, _with_expiry(job, placement), event)
    step_bytes = remote.CHUNK_BYTES * (STEP_CHUNKS if is_on_drives(version) else 1)
    if version.stored_size < step_bytes + remote.CHUNK_BYTES:
        taken = await _take(store, job, found, placement, 0, version.stored_size)
        row = _row(found, _with_expiry(job, placement), event)
        return await _commit_row(store, found, row, taken)
    transfer = await store.control(transfers.resume, job.name, found, placement.storage_policy)
    if transfer.done_bytes < transfer.size:
        transfer.step_bytes = transfer.step_bytes or step_bytes
        return await _stage(store, job, found, placement, transfer)
    row = _row(found, _with_expiry(job, placement), event)
    row.body["transfer"] = transfer.id
    return await _commit_row(store, found, row)


async def _stage(
    store: Store, job: Family, found: Found, placement: Placement, transfer: Transfer
) -> Result:
    """Write the transfer's next piece to the drives."""
    began, start = clock.monotonic(), transfer.done_bytes
    stop = start + transfer.step_bytes
    if transfer.size - stop < remote.CHUNK_BYTES:
        stop = transfer.size
    taken = await _take(store, job, found, placement, start, stop)
    row = _row(found, placement, None)
    row.body |= {"transfer": transfer.id, "at": start}
    await _commit_row(store, found, row, taken)
    chunks_per_s = (stop - start) / remote.CHUNK_BYTES / max(clock.monotonic() - began, 1e-3)
    chunks = min(max(1, int(chunks_per_s * copies.STEP_S)), STEP_CHUNKS)
    saved = Transfer.objects.filter(id=transfer.id)
    await store.control(saved.update, step_bytes=chunks * remote.CHUNK_BYTES)
    return Result.UNFINISHED


async def _take(
    store: Store, job: Family, found: Found, placement: Placement, start: int, stop: int
) -> Taken:
    bucket, version = subject(found)
    async with aclosing(StoredRange(store, found, start, stop, uses_tiers=job.external)) as body:
        taken = await store.intake.take(
            body, Draft(), policy=placement.storage_policy, ack=bucket.ack, name=version.id
        )
    try:
        # Nothing could repair it later.
        if version.tiering.source or not policy_named(placement.storage_policy).parity:
            await taken.read_back()
    except BaseException:
        taken.close()
        raise
    return taken


async def _commit_row(store: Store, found: Found, row: Row, taken: Taken | None = None) -> Result:
    try:
        if taken is not None:
            await commit_taken(store, found, row, taken)
        elif (outcome := await store.commit(row, found)).outcome != "done":
            raise refusal(outcome, row)
    except PreconditionFailed:
        return Result.UNCHANGED
    return Result.MOVED


def _with_expiry(job: Family, placement: Placement) -> Placement:
    """The days of a restore count from the end of the download."""
    days = placement.tiering.restore_days
    if job is not RESTORE or days is None:
        return placement
    return placement._replace(tiering=placement.tiering.restored_for(days))


def _needs_local_copy(version: VersionView, tier_name: str) -> bool:
    is_locked = bool(version.size and (version.lock.hold or version.lock.is_retained))
    return is_locked and not StorageClass.objects.filter(name=tier_name, immutable=True).exists()


async def _copy_of(store: Store, version: VersionView) -> RemoteCopy:
    return await store.control(RemoteCopy.objects.get, id=version.tiering.copy)


async def _looks_whole(store: Store, found: Found) -> bool | None:
    """Whether every blob is there, without downloading any. None if that takes another step."""
    copy = await _copy_of(store, subject(found)[1])
    tier, transfer = await checked_tier(store, copy.tier_id), None
    if copy.chunks > STEP_CHUNKS:
        transfer = await store.control(transfers.resume, RESTORE.name, found, f"check {copy.id}")
    start = transfer.done_bytes // copy.chunk_bytes if transfer else 0
    stop = min(start + STEP_CHUNKS, copy.chunks)
    blobs = (copies.blob(copy, index) for index in range(start, stop))
    if not all(await asyncio.gather(*(tier.has(name, size) for name, size in blobs))):
        return False
    if transfer is None or stop == copy.chunks:
        return True
    await store.control(transfers.advance, transfer.id, stop * copy.chunk_bytes)
    return None


def _row(found: Found, placement: Placement, event: str | None) -> Row:
    bucket, version = subject(found)
    key = found.question.key
    assert key is not None
    # Not `id`: after a lost reply, the version's existence would pass for the move's success.
    body: dict[str, Any] = {"bucket_id": bucket.id, "key": key, "version_id": version.id}
    body["data_key_id"] = version.encryption and version.encryption.id
    return Row("move", found, key, body | change(placement_of(version), placement, event))
