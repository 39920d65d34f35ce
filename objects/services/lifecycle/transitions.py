"""Lifecycle transitions. They only change metadata, so a slow tier never delays expiry."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from buckets.values import BucketView
from objects.models import Version
from objects.services.lifecycle.selection import Due
from objects.services.tiers.moves import change
from objects.values.tier_state import Placement, Tiering


def move_bodies(bucket: BucketView, target: str, due: Sequence[Due]) -> list[dict[str, Any]]:
    """Relabel the versions whose data can stay, and queue the others for the `transition` job."""
    rows = Version.objects.only(*Placement._fields).in_bulk([one.id for one in due])
    policy = None if bucket.storage_class(target).is_remote else bucket.policy_for(target)
    bodies = []
    for one in due:
        row = rows[UUID(one.id)]
        state = Tiering(**row.tiering or {})
        before = Placement(row.storage_class, row.storage_policy, state)
        if state.next_level is not None:
            state = state._replace(target=None, next_level=None)
        if state.copy is None and policy == row.storage_policy:
            after = Placement(target, row.storage_policy, state._replace(level=None))
            body = change(before, after, "transition")
        else:
            body = change(before, before._replace(tiering=state._replace(target=target)), None)
        bodies.append(body | {"version_id": one.id})
    return bodies
