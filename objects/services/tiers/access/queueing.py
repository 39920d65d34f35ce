"""Queueing a version for another access level. The `transition` job moves it."""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.values import BucketView
from objects.metadata.found import Found, Question
from objects.services.tiers import moves
from objects.store import Store
from objects.values import wire
from objects.values.tier_state import Tiering


class VersionName(NamedTuple):
    bucket: str
    key: str
    id: UUID
    is_null: bool


async def look_up(store: Store, name: VersionName) -> Found | None:
    """None if the version is gone, or has left the class."""
    wire_id = wire.shown(name.id, is_null=name.is_null)
    found = await store.look(Question(None, name.bucket, name.key, wire_id, True))
    version = found.version
    is_same = version and version.id == name.id and version.storage_class == INTELLIGENT_TIERING
    return found if is_same else None


def queued_for(bucket: BucketView, state: Tiering, level: str) -> Tiering:
    return state._replace(target=moves.target_of(bucket, level), next_level=level)


async def queue(store: Store, found: Found, level: str) -> bool:
    """Replace any move that the version is queued for. False if it has changed meanwhile."""
    bucket, version = moves.subject(found)
    state = queued_for(bucket, version.tiering, level)
    placement = moves.placement_of(version)._replace(tiering=state)
    return bool(await moves.commit(store, found, placement, None))
