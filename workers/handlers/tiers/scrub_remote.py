"""Reads remote copies back, records damage, and has it repaired from the drives where possible.

Each tier has a job of its own. Like `scrub`, a scheduled pass takes what was last verified more
than two thirds of the scrub period ago. It also drops the local copies that no lock needs any more.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from django.db.models import QuerySet, Sum

from objects import blocking
from objects.models import RemoteCopy
from objects.services.tiers import upkeep
from objects.tiers import copies
from objects.tiers.registered import checked_tier, remote_names
from objstore_core.base.config import config
from objstore_core.jobs.catalogue import SCRUB_REMOTE
from objstore_core.jobs.step import Step
from workers.helpers import lanes
from workers.runtime.context import Context
from workers.runtime.pacing import RateLimit
from workers.runtime.registry import handles

_FIRST = str(UUID(int=0))


@handles(SCRUB_REMOTE)
def scrub_remote(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Progress counts copies. A step reads one blob."""
    if subject:
        yield from _scrub(subject, cursor, context)
        return
    tiers = [
        name
        for name in ([] if lanes.is_waiting(cursor) else remote_names())
        if any(rows.exists() for rows in _selections(name, context))
    ]
    yield from lanes.coordinate(SCRUB_REMOTE, tiers, cursor, context)


def _selections(tier_name: str, context: Context) -> list[QuerySet[RemoteCopy]]:
    if context.detail.get("full"):
        return [upkeep.live(tier_name)]
    return upkeep.due_for_scrub(tier_name)


def _scrub(tier_name: str, cursor: Any, context: Context) -> Iterator[Step]:
    if tier_name not in remote_names():
        return
    lanes.call(checked_tier, tier_name)
    settings = config().jobs
    if not cursor:
        size = upkeep.live(tier_name).aggregate(size=Sum("size", default=0))["size"]
        cursor = {"size": int(size), "done": 0, "phase": 0, "after": _FIRST, "at": {}}
    limit = RateLimit(max(settings.scrub_rate, 3 * cursor["size"] / settings.scrub_period_s))
    for rows in _selections(tier_name, context)[cursor["phase"] :]:
        for copy in copies.paged(rows.filter(id__gt=cursor["after"])):
            problem, last = "", copy.chunks - 1
            for index in range(cursor["at"].get(str(copy.id), 0), copy.chunks):
                if (problem := lanes.call(upkeep.verify_blob, copy, index)) or index == last:
                    break
                cursor = cursor | {"at": {str(copy.id): index + 1}}
                yield from limit.after(copy.chunk_bytes, Step(done=cursor["done"], cursor=cursor))
            blocking.call(upkeep.record_verdict, copy, problem)
            if not problem:
                blocking.call(upkeep.drop_local_copy, copy)
            cursor = cursor | {"done": cursor["done"] + 1, "after": str(copy.id), "at": {}}
            step = Step(done=cursor["done"], cursor=cursor)
            yield from limit.after(min(copy.size, copy.chunk_bytes), step)
        cursor = cursor | {"phase": cursor["phase"] + 1, "after": _FIRST}
