"""A bucket that may have failed over is refused by routing and by look-ups, cached or not."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from objects.metadata.found import Question
from objstore_core.base.errors import ServiceUnavailable
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Router

WEST = Membership(
    id="", secret=b"", cell="west", directory="east", term=1, version="1", silent_s=0, cells={},
    is_isolated=False,
)  # fmt: skip


async def test_only_buckets_with_a_standby_in_an_unconfirmed_cell_are_refused(space, versioned):
    entries = {space.bucket: ("west", "north"), versioned.bucket: ("west", "east")}

    async def fetch_one(role, statement, parameters):
        return entries[parameters[0]]

    lanes, lookups = SimpleNamespace(fetch_one=fetch_one), versioned.store.lookups
    router = Router(SimpleNamespace(lanes=lanes, lookups=lookups))
    await versioned.put("k", b"data")
    try:
        router.follow(WEST)
        await router.of_bucket(WEST, versioned.bucket)
        router.follow(replace(WEST, unconfirmed=frozenset({"east"})))

        assert (await lookups.look(Question(space.access_key, space.bucket))).bucket
        with pytest.raises(ServiceUnavailable, match="from the cell east"):
            await router.of_bucket(WEST, versioned.bucket)
        with pytest.raises(ServiceUnavailable, match="from the cell east"):
            await versioned.put("k", b"other")
        entries[versioned.bucket] = ("east", "")  # the news arrives before the bucket is closed
        with pytest.raises(ServiceUnavailable, match="moving"):
            await versioned.look("k")
    finally:
        router.follow(WEST)
        router.follow(None)
    assert (await versioned.look("k")).version.size == 4
