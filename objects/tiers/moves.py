"""Moves one version's data. Its id, ETag, checksums and time stay the same.

The new data is durable before a compare-and-set replaces the old. Each function returns False if
there was nothing to do, or if the version changed meanwhile.
"""

from __future__ import annotations

from contextlib import aclosing
from typing import Any

from buckets.storage_classes import STANDARD
from buckets.values import BucketView
from core import clock
from core.errors import PreconditionFailed
from objects.ingest.draft import Draft
from objects.metadata.commits import Row
from objects.metadata.found import Found, VersionView
from objects.metadata.outcomes import refusal
from objects.services.version_bodies import StoredBytes
from objects.services.write import commit_taken
from objects.store import Store
from objects.tiers import copies
from objects.tiers.state import Placement, Tiering


async def transition(store: Store, found: Found) -> bool:
    """Move the version to the class that it is queued for."""
    bucket, version = subject(found)
    state = version.tiering
    if state.target is None:
        return False
    event = "restored" if state.target == STANDARD else "transition"
    if not bucket.storage_class(state.target).is_remote:
        placement = Placement(state.target, bucket.policy_for(state.target))
        return await _store_locally(store, found, placement, event)
    async with (
        aclosing(StoredBytes(store, found)) as body,
        copies.written(store, state.target, version, body) as copy_id,
    ):
        placement = Placement(
            state.target, version.storage_policy, state._replace(target=None, copy=copy_id)
        )
        is_new_class = state.target != version.storage_class
        return await commit(store, found, placement, event if is_new_class else None)


async def update_restore(store: Store, found: Found) -> bool:
    """Fetch the version if a restore was requested, or drop a restored copy that has expired."""
    bucket, version = subject(found)
    state, name = version.tiering, version.storage_class
    if state.restore_days is not None:
        placement = Placement(name, bucket.policy_for(name), state)
        return await _store_locally(store, found, placement, "restored")
    if state.restored_until is None or state.restored_until > clock.now().timestamp():
        return False
    placement = Placement(name, version.storage_policy, Tiering(state.target, state.copy))
    return await commit(store, found, placement, "restore_expired")


async def reencode(store: Store, found: Found) -> bool:
    """Rewrite local data under the policy that a new object of its class would get."""
    bucket, version = subject(found)
    policy = bucket.policy_for(version.storage_class)
    if policy == version.storage_policy or not version.tiering.is_local:
        return False
    placement = Placement(version.storage_class, policy, version.tiering)
    return await _store_locally(store, found, placement, None)


async def commit(store: Store, found: Found, placement: Placement, event: str | None) -> bool:
    """Record a placement that needs no new local data."""
    row = _row(found, placement, event)
    if not placement.tiering.is_local:
        row.body["extents"] = []
    outcome = await store.commit(row, found)
    if outcome.outcome not in ("done", "precondition"):
        raise refusal(outcome, row)
    return outcome.outcome == "done"


def subject(found: Found) -> tuple[BucketView, VersionView]:
    assert found.bucket is not None
    assert found.version is not None
    return found.bucket, found.version


def change(before: Placement, after: Placement, event: str | None) -> dict[str, Any]:
    """The part of a `move` row's body that says what changes."""
    return {"expected": before.to_json(), "set": after.to_json(), "event": event}


async def _store_locally(
    store: Store, found: Found, placement: Placement, event: str | None
) -> bool:
    bucket, version = subject(found)
    if version.tiering.is_local and version.storage_policy == placement.storage_policy:
        return await commit(store, found, placement, event)
    async with aclosing(StoredBytes(store, found)) as body:
        taken = await store.intake.take(
            body, Draft(), policy=placement.storage_policy, ack=bucket.ack, name=version.id
        )
    if days := placement.tiering.restore_days:  # they count from the end of the download
        placement = placement._replace(tiering=placement.tiering.restored_for(days))
    try:
        await commit_taken(store, found, _row(found, placement, event), taken)
    except PreconditionFailed:
        return False
    return True


def _row(found: Found, placement: Placement, event: str | None) -> Row:
    bucket, version = subject(found)
    key = found.question.key
    assert key is not None
    # Not `id`: after a lost reply, the version's existence would pass for the move's success.
    body: dict[str, Any] = {"bucket_id": bucket.id, "key": key, "version_id": version.id}
    body["data_key_id"] = version.encryption and version.encryption.id
    before = Placement(version.storage_class, version.storage_policy, version.tiering)
    return Row("move", found, key, body | change(before, placement, event))
