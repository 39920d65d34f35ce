"""Look-ups and commits that rely on the access epoch still see every committed change at once."""

import asyncio

import orjson
import pytest

from objects.metadata import access_epoch
from objstore_core.base.db.pools import LOOKUP, Lanes
from tests.support import session
from tests.support.namespace import namespace

CHANGES = [
    "UPDATE access_key SET enabled = false",
    "DELETE FROM access_key",
    "UPDATE account_user SET name = name",
    "UPDATE tenant SET suspended = true",
    "UPDATE bucket SET versioning = 'Enabled'",
]
CHECK = b"SELECT holds FROM check_decision($1)"


@pytest.fixture(autouse=True)
def own_database(django_db_blocker, monkeypatch):
    """Other tests would raise the epoch."""
    monkeypatch.setattr(access_epoch, "VALID_S", 3600)
    with session.current().fresh_database(django_db_blocker):
        yield


async def warmed(space):
    for _ in range(2 * access_epoch.AFTER_LOOKUPS + 2):
        found = await space.look("a")
    assert await holds(space, found)
    return found


async def holds(space, found):
    return (await space.store.lanes.call(LOOKUP, CHECK, (orjson.dumps(found.decision),)))[0][0]


async def test_confirmed_callers_get_the_same_answers_from_the_short_statements(monkeypatch):
    async def answers():
        found = [await space.look("a"), await space.look("absent"), await space.look()]
        found += await asyncio.gather(*map(space.look, ("absent", "a", None)))
        return [
            (one.decision, one.version and (one.version.id, one.version.locations)) for one in found
        ]

    async with namespace() as space:
        await space.put("a", b"data")
        full, sent, call = await answers(), [], Lanes.call
        await warmed(space)
        monkeypatch.setattr(Lanes, "call", lambda *given: sent.append(given[2]) or call(*given))

        assert await answers() == full
        assert len(set(sent)) == 3
        assert not any(b"find_" in one for one in sent)


@pytest.mark.parametrize("change", CHANGES)
async def test_a_change_counts_from_its_commit_however_long_it_was_in_progress(change):
    async with namespace() as space:
        before = await warmed(space)
        async with space.store.lanes.transaction() as changing:
            await changing.execute(change)
            assert (await warmed(space)).decision == before.decision

        assert not await holds(space, before)
        assert (await space.look("a")).decision != before.decision


async def test_the_decision_for_a_bucket_with_a_lease_is_never_reused():
    lease = (
        "CREATE OR REPLACE FUNCTION namespace_may_write(the_bucket uuid) RETURNS boolean RETURN {}"
    )
    async with namespace() as space:
        async with space.store.lanes.transaction() as connection:
            await connection.execute(lease.format("true"))
            await connection.execute("UPDATE bucket SET needs_lease = true")
        found = await warmed(space)
        async with space.store.lanes.transaction() as connection:
            await connection.execute(lease.format("false"))

        assert not await holds(space, found)


async def test_an_epoch_that_a_crash_has_lost_is_not_used_again():
    async with namespace() as space:
        [(durable,)] = await space.store.lanes.call(LOOKUP, b"SELECT access_epoch()", ())
        async with space.store.lanes.transaction() as connection:
            await connection.execute("SAVEPOINT s")
            await connection.execute("UPDATE access_key SET enabled = true")
            await connection.execute("ROLLBACK TO s")
        before = await warmed(space)
        async with space.store.lanes.transaction() as connection:
            await connection.execute("SELECT setval('access_epoch_seq', %s)", (durable,))
            await connection.execute("UPDATE access_key SET enabled = false")

        assert (await space.look("a")).decision != before.decision
