"""Keeping remote copies sound, and the local copies of locked versions in step with their locks.

`transition` moves the data: a version is queued for the tier that it is already on.
"""

from __future__ import annotations

import asyncio
import logging
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Coalesce, Now

from objects.metadata.found import Found, Question
from objects.models import RemoteCopy, Version
from objects.services.tiers import moves
from objects.store import Store
from objects.tiers import copies
from objects.tiers.registered import open_tier, remote_names
from objects.values import wire
from objects.values.tier_state import Tiering
from objstore_core.base.config import config
from objstore_core.base.db.pools import MISC
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
from objstore_core.jobs.catalogue import SCRUB_REMOTE
from objstore_core.jobs.enqueue import enqueue

log = logging.getLogger(__name__)

_RECHECK_DAMAGE_AFTER = timedelta(days=1)
# A copy is verified again after this share of the scrub period.
_DUE_SHARE = 2 / 3
_REFRESH = """
    SELECT refresh_remote_copy(id) FROM (
        SELECT id FROM remote_copy WHERE state = 'live' AND tier_id = %s AND local_copy = ''
        LIMIT 500 FOR UPDATE SKIP LOCKED) unknown
"""
_VERSION = """
    SELECT (SELECT name FROM bucket b WHERE b.id = bucket_id), key, is_null
      FROM version WHERE same(id, %s)
"""


def live(tier_name: str) -> QuerySet[RemoteCopy]:
    """The tier's copies that versions depend on."""
    return RemoteCopy.objects.filter(tier_id=tier_name, state=RemoteCopy.State.LIVE)


@transaction.atomic
def refresh_unknown(tier_name: str) -> int:
    """Fill in the lock and local state of some copies that an earlier release wrote; how many."""
    return len(statements.rows(_REFRESH, tier_name))


def unprotected(tier_name: str, *local: str) -> QuerySet[RemoteCopy]:
    """The copies of locked versions that must also be on the drives, and are in such a state."""
    return live(tier_name).filter(
        tier__immutable=False, local_copy__in=local, locked_until__gt=Now()
    )


def unverified(tier_name: str, share: float) -> QuerySet[RemoteCopy]:
    """The copies that were last written or verified more than this share of the period ago."""
    verified = live(tier_name).alias(verified=Coalesce("checked", "changed"))
    return verified.filter(verified__lt=Now() - _age(share))


def due_for_scrub(tier_name: str) -> list[QuerySet[RemoteCopy]]:
    """What a scheduled pass verifies, most urgent first. A local copy only goes after that."""
    is_unlocked = Q(locked_until=None) | Q(locked_until__lte=Now()) | Q(tier__immutable=True)
    return [
        live(tier_name).filter(is_unlocked, local_copy=RemoteCopy.Local.KEPT, problem=""),
        live(tier_name).exclude(problem="").filter(checked__lt=Now() - _RECHECK_DAMAGE_AFTER),
        unverified(tier_name, _DUE_SHARE),
    ]


def request_scrub(version_id: UUID | None = None) -> None:
    """Queue the verification of one version's remote copy, or of all copies."""
    if version_id is None:
        for name in remote_names():
            enqueue(SCRUB_REMOTE, name, detail={"full": True})
        return
    held = Version.objects.filter(id=version_id).values_list("tiering__copy", flat=True).first()
    for copy in RemoteCopy.objects.filter(id__in=[held] if held else []):
        RemoteCopy.objects.filter(id=copy.id).update(checked=Now() - _age(_DUE_SHARE))
        enqueue(SCRUB_REMOTE, copy.tier_id)


async def queue_fetches(store: Store, wanted: list[RemoteCopy]) -> int:
    """Queue these copies' versions to be brought back to the drives; how many were queued."""
    return sum(await asyncio.gather(*(_queue_move(store, copy) for copy in wanted)))


async def verify_blob(store: Store, copy: RemoteCopy, index: int) -> str:
    """Read one blob and return what is wrong with it. `TierUnavailable` if the tier is down."""
    tier = await open_tier(store, copy.tier_id)
    name, size = copies.blob(copy, index)
    if not (problem := await tier.inspect(name, size)) and not await store.ask(instance.is_copy):
        await tier.set_permissions(name)
    return problem


async def record_verdict(store: Store, copy: RemoteCopy, problem: str) -> bool:
    """Record what a complete verification found. True if a repair from the drives is queued."""
    row = live(copy.tier_id).filter(id=copy.id)
    if not await store.control(row.update, problem=problem[:1000], checked=Now()) or not problem:
        return False
    metrics.tier_scrub_findings.add((copy.tier_id,))
    about = {"tier": copy.tier_id, "version": copy.version_id.hex, "why": problem}
    log.error("A remote copy is damaged", extra=about)
    found = await _owner(store, copy)
    if found is None or not moves.is_on_drives(version := moves.subject(found)[1]):
        return False
    return version.tiering.target is not None or await _queue_move(store, copy)


async def drop_local_copy(store: Store, copy: RemoteCopy) -> None:
    """Drop the kept copy of a version whose remote copy was just verified, unless it is locked."""
    unneeded = due_for_scrub(copy.tier_id)[0].filter(id=copy.id)
    if not await store.control(unneeded.exists) or (found := await _owner(store, copy)) is None:
        return
    placement = moves.placement_of(moves.subject(found)[1])
    if placement.tiering._replace(level=None, tier=None) == Tiering(copy=str(copy.id)):
        await moves.commit(store, found, placement, None, drops_local=True)


def _age(share: float) -> timedelta:
    return timedelta(seconds=config().jobs.scrub_period_s * share)


async def _queue_move(store: Store, copy: RemoteCopy) -> bool:
    if (found := await _owner(store, copy)) is None:
        return False
    placement = moves.placement_of(moves.subject(found)[1])
    state = placement.tiering
    if state.target is None:
        state = state._replace(target=copy.tier_id, next_level=state.level)
    return bool(await moves.commit(store, found, placement._replace(tiering=state), None))


async def _owner(store: Store, copy: RemoteCopy) -> Found | None:
    """The version whose data the copy is, if it still is."""
    row = await store.lanes.fetch_one(MISC, _VERSION, (copy.version_id,))
    if row is None:
        return None
    wire_id = wire.shown(copy.version_id, is_null=row[2])
    found = await store.look(Question(None, row[0], row[1], wire_id, True))
    held = found.version and found.version.tiering.copy
    return found if held and UUID(held) == copy.id else None
