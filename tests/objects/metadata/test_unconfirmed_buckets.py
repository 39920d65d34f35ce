"""A bucket that may have failed over is refused by routing and by look-ups, cached or not."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from objects.metadata.found import Question
from objstore_core.base.errors import ServiceUnavailable
from objstore_features.namespace import downtime, routing
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Router

WEST = Membership(
    id="", secret=b"", cell="west", directory="east", term=1, version="1", silent_s=0, cells={},
    is_isolated=False, read_at=1.0,
)  # fmt: skip


async def test_only_buckets_with_a_standby_in_an_unconfirmed_cell_are_refused(
    space, versioned, monkeypatch
):
    monkeypatch.setattr(routing, "monotonic", lambda: 2.0)
    entries = {space.bucket: ("west", "north"), versioned.bucket: ("west", "east")}

    async def fetch_one(role, statement, parameters):
        if statement == downtime.AWAITED_BY:
            standby = entries[parameters[1]][1]
            return (standby,) if standby in parameters[0] else None
        return entries[parameters[0]]

    async def refresh():
        router.follow(replace(WEST, unconfirmed=frozenset({"east"}), read_at=20.0))

    lanes, lookups = SimpleNamespace(fetch_one=fetch_one), versioned.store.lookups
    router = Router(SimpleNamespace(lanes=lanes, lookups=lookups))
    router.refresh = refresh
    await versioned.put("k", b"data")
    try:
        router.follow(WEST)
        await router.of_bucket(WEST, versioned.bucket)
        # The process wakes from a freeze, and a request arrives before its next refresh.
        monkeypatch.setattr(routing, "monotonic", lambda: 20.0)
        with pytest.raises(ServiceUnavailable, match="from the cell east"):
            await router.of_bucket(WEST, versioned.bucket)
        router.follow(WEST)  # what a slow request had read earlier

        assert (await lookups.look(Question(space.access_key, space.bucket))).bucket
        with pytest.raises(ServiceUnavailable, match="from the cell east"):
            await versioned.put("k", b"other")
        entries[versioned.bucket] = ("east", "")  # the news arrives before the bucket is closed
        with pytest.raises(ServiceUnavailable, match="moving"):
            await versioned.look("k")
    finally:
        router.follow(replace(WEST, read_at=21.0))
        router.follow(None)
    assert (await versioned.look("k")).version.size == 4
