"""Deletes the remote copies that no version needs, after their time in the trash.

Each tier has a job of its own.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any
from uuid import UUID

from buckets.models import StorageClass
from objects.models import RemoteCopy
from objects.tiers import copies, transfers
from objects.tiers.registered import open_tier, remote_names
from objstore_core.jobs.catalogue import COLLECT_REMOTE
from objstore_core.jobs.step import NotYet, Step
from workers.helpers import lanes
from workers.helpers.tier_place import TierPlace
from workers.runtime.context import Context
from workers.runtime.registry import handles

_FIRST = UUID(int=0)


@handles(COLLECT_REMOTE)
def collect_remote(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """`cluster reclaim` puts `emptied_at` in the detail, which ends the trash period early."""
    if subject:
        yield from _collect(subject, cursor, context)
        return
    tiers = []
    if not lanes.is_waiting(cursor):
        while transfers.drop_obsolete():
            yield Step(done=0, cursor={})
        copies.release_abandoned()
        # A lane also pins the host key of a tier that nothing else has used since the upgrade.
        unpinned = set(StorageClass.objects.filter(host_key=None).values_list("name", flat=True))
        tiers = [
            name
            for name in remote_names()
            if name in unpinned or next(_deletable(name, _FIRST, context), None)
        ]
    yield from lanes.coordinate(COLLECT_REMOTE, tiers, cursor, context, failures=_failures)


def _collect(tier_name: str, cursor: Any, context: Context) -> Iterator[Step]:
    if tier_name not in remote_names():
        return
    lanes.call(open_tier, tier_name)
    place = TierPlace(tier_name)
    cursor = cursor if isinstance(cursor, dict) else {"done": 0, "after": str(_FIRST), "at": {}}
    for copy in _deletable(tier_name, UUID(cursor["after"]), context):
        index: int | None = cursor["at"].get(str(copy.id), 0)
        while index is not None:
            context.check()
            place.require_settled()
            index = lanes.call(copies.delete_step, copy, index)
            if index is None:
                cursor = {"done": cursor["done"] + 1, "after": str(copy.id), "at": {}}
            else:
                cursor = cursor | {"at": {str(copy.id): index}}
            yield Step(done=cursor["done"], cursor=cursor)
    emptied_at = context.detail.get("emptied_at")
    if emptied_at and copies.needs_another_pass(tier_name, datetime.fromisoformat(emptied_at)):
        yield Step(done=cursor["done"], cursor=cursor | {"after": str(_FIRST)})
        raise NotYet("waiting for downloads of deleted objects", after_s=15)


def _deletable(tier_name: str, after: UUID, context: Context) -> Iterator[RemoteCopy]:
    emptied_at = context.detail.get("emptied_at")
    return copies.deletable(
        tier_name,
        after,
        emptied_at=emptied_at and datetime.fromisoformat(emptied_at),
        retries=bool(context.detail.get("full")),
    )


def _failures(began: str) -> list[str]:
    refused = RemoteCopy.objects.filter(state=RemoteCopy.State.RELEASED, checked__gte=began)
    return [copy.problem for copy in refused.exclude(problem="")[:3]]
