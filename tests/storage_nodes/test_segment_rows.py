"""The SQL of segments: who may put bytes where, and what follows when that ends."""

from collections.abc import AsyncIterator
from uuid import UUID

import psycopg
import pytest

from objstore_core.base.names import new_id
from tests.support.segment_rows import Bench

NOBODY = UUID(int=1)


@pytest.fixture
async def bench(module_database: str) -> AsyncIterator[Bench]:
    made = Bench(module_database)
    yield made
    await made.lanes.close()


async def test_an_open_pack_admits_bytes_of_its_epoch(bench: Bench) -> None:
    pack = await bench.pack()

    assert await bench.admit((pack, 1, "open"), (pack, 2, "open"), (pack, 1, "writing")) == [
        True,
        False,
        False,
    ]


async def test_answers_come_in_the_order_of_the_questions(bench: Bench) -> None:
    first, second = await bench.pack(), await bench.pack()
    await bench.rows.seal(first, 1, 4096, [4096] * 3)

    asked = [(second, 1, "open"), (first, 1, "open"), (NOBODY, 1, "open"), (second, 1, "open")]

    assert await bench.admit(*asked) == [True, False, False, True]


async def test_a_sealed_pack_admits_nothing_but_may_be_referred_to(bench: Bench) -> None:
    pack = await bench.pack()

    assert await bench.rows.seal(pack, 1, 4096, [4096] * 3)

    assert await bench.admit((pack, 1, "open")) == [False]
    assert await bench.referable(pack) == [True]
    assert await bench.state(pack) == "sealed"


async def test_renewing_moves_the_lease_and_records_lengths(bench: Bench) -> None:
    pack = await bench.pack()
    await bench.ask("UPDATE segment SET lease_until = now() WHERE id = %s", pack)

    assert await bench.rows.renew(pack, 8192, [8192, 8192, 4096])

    found = await bench.ask(
        "SELECT lease_until > now() + interval '20 s', size, confirmed FROM segment WHERE id = %s",
        pack,
    )
    assert found == [(True, 8192, [8192, 8192, 4096])]


async def test_nobody_renews_what_is_not_theirs(bench: Bench) -> None:
    pack = await bench.pack()

    assert not await bench.other.renew(pack)
    await bench.rows.seal(pack, 1, 4096, [4096] * 3)
    assert not await bench.rows.renew(pack)


async def test_a_committed_upload_is_stored(bench: Bench) -> None:
    own = await bench.own()
    assert await bench.rows.finish_own(own, size=500, drives=(1, 2, 3), confirmed=None)
    assert await bench.admit((own, 1, "writing")) == [True]

    await bench.committed(own)

    assert await bench.state(own) == "stored"
    assert await bench.owed(own) == []
    assert await bench.referable(own) == [True]


async def test_shards_missing_at_the_commit_are_owed_before_everything_else(bench: Bench) -> None:
    own = await bench.own()
    await bench.rows.finish_own(own, size=500, drives=(1, 0, 3), confirmed=None)

    await bench.committed(own)

    assert await bench.broken(own) == [(1, "missing")]
    assert await bench.owed(own) == ["repair"]


async def test_a_staged_upload_is_sealed_and_owed_encoding(bench: Bench) -> None:
    own = new_id()
    await bench.rows.open_own(own, "ec-6-3", (1, 2, 3), None)
    await bench.rows.finish_own(own, size=4096, drives=(1, 2, 3), confirmed=(4096,) * 3)

    await bench.committed(own)

    assert await bench.state(own) == "sealed"
    assert await bench.owed(own) == ["encode"]


async def test_an_upload_that_was_abandoned_is_dead(bench: Bench) -> None:
    own = await bench.own()

    await bench.other.abandon([own])
    assert await bench.state(own) == "writing"
    await bench.rows.abandon([own])

    assert await bench.state(own) == "dead"
    assert await bench.admit((own, 1, "writing"), (own, 1, "shared")) == [False, False]
    assert not await bench.rows.finish_own(own, size=1, drives=(1, 2, 3), confirmed=None)


async def test_what_is_being_written_cannot_be_referred_to(bench: Bench) -> None:
    assert await bench.referable(await bench.own(), NOBODY) == [False, False]


async def test_damage_is_noted_once_and_a_repair_owed(bench: Bench) -> None:
    own = await bench.own()
    await bench.rows.finish_own(own, size=500, drives=(4, 5, 6), confirmed=None)
    await bench.committed(own)

    await bench.rows.noticed(own, 1, 2, "missing")
    await bench.rows.noticed(own, 1, 2, "corrupt")

    assert await bench.broken(own) == [(2, "corrupt")]
    assert await bench.owed(own) == ["repair"]


async def test_damage_to_a_layout_that_has_moved_on_is_not_noted(bench: Bench) -> None:
    pack = await bench.pack()

    await bench.rows.noticed(pack, 1, 0, "corrupt")
    await bench.rows.seal(pack, 1, 4096, [4096] * 3)
    await bench.rows.noticed(pack, 7, 0, "corrupt")

    assert await bench.broken(pack) == []


async def test_a_fresh_location_is_what_the_row_says(bench: Bench) -> None:
    pack = await bench.pack(4, 5, 6)

    found = await bench.rows.whereabouts(pack)

    assert found is not None
    assert (found.layout, found.state, found.epoch, list(found.drives)) == (
        "replicated",
        "open",
        1,
        [4, 5, 6],
    )
    assert await bench.rows.whereabouts(NOBODY) is None


async def test_sealing_waits_for_a_commit_that_was_admitted(
    bench: Bench, module_database: str
) -> None:
    """The fence: whoever admitted bytes commits before the state can flip, whoever comes later is
    refused.
    """
    pack = await bench.pack()
    async with await psycopg.AsyncConnection.connect(module_database) as commit:
        await commit.execute("SELECT segments_admit(%s, '{1}'::int[], '{open}')", [[pack]])

        with pytest.raises(psycopg.errors.LockNotAvailable):
            await bench.ask(
                "SELECT set_config('lock_timeout', '50ms', true),"
                " segment_seal(%s, 1, 'me', 4096, '{4096,4096,4096}')",
                pack,
            )
        await commit.commit()

    assert await bench.rows.seal(pack, 1, 4096, [4096] * 3)


async def test_two_commits_of_one_pack_do_not_wait_for_each_other(
    bench: Bench, module_database: str
) -> None:
    pack = await bench.pack()
    async with await psycopg.AsyncConnection.connect(module_database) as commit:
        await commit.execute("SELECT segments_admit(%s, '{1}'::int[], '{open}')", [[pack]])

        assert await bench.admit((pack, 1, "open")) == [True]


async def test_a_shared_segment_admits_whoever_commits_later(bench: Bench) -> None:
    shared = await bench.own()
    await bench.rows.finish_own(shared, size=500, drives=(1, 2, 3), confirmed=None)
    await bench.committed(shared)

    asked = [(shared, 1, "shared"), (shared, 2, "shared"), (shared, 1, "writing")]

    assert await bench.admit(*asked) == [True, False, False]


async def test_the_second_commit_of_a_shared_segment_waits_for_the_first(
    bench: Bench, module_database: str
) -> None:
    """Both may have to change its state: held by both for reading, neither could."""
    shared = await bench.own()
    admit = "segments_admit(%s, '{1}'::int[], '{shared}')"
    async with await psycopg.AsyncConnection.connect(module_database) as first:
        await first.execute(f"SELECT {admit}", [[shared]])
        with pytest.raises(psycopg.errors.LockNotAvailable):
            await bench.ask(f"SELECT set_config('lock_timeout', '50ms', true), {admit}", [shared])


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE segment SET state = 'lost' WHERE id = %s",
        "UPDATE segment SET layout = 'coded', state = 'sealed' WHERE id = %s",
        "UPDATE segment SET drives = '{}' WHERE id = %s",
        "UPDATE segment SET confirmed = '{1}' WHERE id = %s",
        "UPDATE segment SET owner = NULL WHERE id = %s",
        "UPDATE segment SET epoch = 0 WHERE id = %s",
        "UPDATE segment SET size = -1 WHERE id = %s",
    ],
)
async def test_a_row_that_makes_no_sense_is_refused(bench: Bench, sql: str) -> None:
    pack = await bench.pack()

    with pytest.raises(psycopg.errors.CheckViolation):
        await bench.ask(sql, pack)


async def test_leases_are_renewed_together_and_only_by_their_owner(bench):
    ids = [new_id() for _ in range(3)]
    for segment_id, rows in zip(ids, (bench.rows, bench.rows, bench.other), strict=True):
        await rows.open_own(segment_id, "rep-1", [0], None)
    expire = "UPDATE segment SET lease_until = 'epoch' WHERE id = ANY(%s) RETURNING id"
    await bench.lanes.fetch("misc", expire, (ids,))

    await bench.rows.renew_all(ids)

    leased = "SELECT id FROM segment WHERE id = ANY(%s) AND lease_until > now()"
    assert {row[0] for row in await bench.lanes.fetch("misc", leased, (ids,))} == set(ids[:2])
