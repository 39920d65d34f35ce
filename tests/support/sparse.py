"""Coded segments of which little is left, for tests of compacting."""

from __future__ import annotations

from uuid import UUID

from storage_nodes.maintenance import layouts
from tests.support.drives import MemoryStorage, SealedPack, big, forget
from tests.support.work import perform, rounds_of
from workers.handlers.segments import collect, encode


def coded_packs(drives: MemoryStorage, count: int) -> list[SealedPack]:
    packs = [big(drives, seed=n) for n in range(count)]
    for pack in packs:
        perform(encode.encode, pack.id)
    rounds_of(collect.collect, 2)
    return packs


def leave(pack: SealedPack, count: int) -> dict[UUID, bytes]:
    """Delete all but `count` objects of a segment; what is left."""
    for version in list(pack.payloads)[count:]:
        forget(version)
    return dict(list(pack.payloads.items())[:count])


def state(segment: UUID) -> str:
    row = layouts.segment(segment)
    assert row is not None
    return row.state
