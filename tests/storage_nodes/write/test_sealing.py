"""The seal of a pack: who may, how far the segment reaches then, and what is owed."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from uuid import UUID

import psycopg
import pytest

from objstore_core.base.names import new_id
from tests.support.segment_rows import Bench


@pytest.fixture
async def bench(module_database: str) -> AsyncIterator[Bench]:
    made = Bench(module_database)
    yield made
    await made.lanes.close()


async def test_sealing_owes_encoding(bench: Bench) -> None:
    pack = await bench.pack()

    await bench.rows.seal(pack, 1, 4096, [4096] * 3)

    assert await bench.owed(pack) == ["encode"]
    assert await bench.broken(pack) == []


async def test_a_policy_of_copies_is_never_owed_encoding(bench: Bench) -> None:
    pack = await bench.pack(policy="rep-3")

    await bench.rows.seal(pack, 1, 4096, [4096] * 3)

    assert await bench.owed(pack) == []


async def test_a_copy_closed_early_is_owed_a_repair(bench: Bench) -> None:
    pack = await bench.pack()

    await bench.rows.seal(pack, 1, 8192, [8192, 4096, 8192])

    assert await bench.broken(pack) == [(1, "missing")]
    assert await bench.owed(pack) == ["encode", "repair"]


async def test_only_the_owner_seals_and_only_once(bench: Bench) -> None:
    pack = await bench.pack()

    assert not await bench.other.seal(pack, 1, 4096, [4096] * 3)
    assert await bench.rows.seal(pack, 1, 4096, [4096] * 3)
    assert not await bench.rows.seal(pack, 1, 4096, [4096] * 3)


async def test_a_pack_nothing_was_put_into_is_dead(bench: Bench) -> None:
    pack = await bench.pack()

    await bench.rows.seal(pack, 1, 0, [0] * 3)

    assert await bench.state(pack) == "dead"
    assert await bench.owed(pack) == []
    assert await bench.referable(pack) == [False]


@asynccontextmanager
async def with_extents(
    url: str, pack: UUID
) -> AsyncIterator[psycopg.AsyncConnection[tuple[object, ...]]]:
    """Two extents of the pack, inside one transaction: their versions are never made, the keys are
    deferred.
    """
    async with await psycopg.AsyncConnection.connect(url) as connection:
        for place in (0, 8192):
            await connection.execute(
                'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip,'
                " length) VALUES (%s, 0, %s, %s, 70000, 0, 70000)",
                (new_id(), pack, place),
            )
        yield connection
        await connection.rollback()


async def test_the_seal_job_finds_the_size_in_the_extents(
    bench: Bench, module_database: str
) -> None:
    pack = await bench.pack()
    async with with_extents(module_database, pack) as job:
        await job.execute("SELECT segment_seal(%s, 1, NULL, NULL, NULL)", (pack,))
        found = await job.execute("SELECT state, size FROM segment WHERE id = %s", (pack,))
        assert await found.fetchone() == ("sealed", 8192 + 64 + 70000 + 8)


async def test_what_was_committed_since_its_owner_looked_keeps_a_pack_alive(
    bench: Bench, module_database: str
) -> None:
    """The drives were slow, then the seal was: an upload was acknowledged in between."""
    pack = await bench.pack()
    async with with_extents(module_database, pack) as job:
        await job.execute("SELECT segment_seal(%s, 1, 'me', 0, '{0,0,0}')", (pack,))
        found = await job.execute("SELECT state, size FROM segment WHERE id = %s", (pack,))
        assert await found.fetchone() == ("sealed", 8192 + 64 + 70000 + 8)
        owed = await job.execute("SELECT family FROM job WHERE subject = %s", (str(pack),))
        assert sorted(await owed.fetchall()) == [("encode",), ("repair",)]


async def test_the_seal_job_finds_a_segment_without_extents_dead(bench: Bench) -> None:
    pack = await bench.pack()
    await bench.rows.renew(pack, 8192, [8192] * 3)

    await bench.ask("SELECT segment_seal(%s, 1, NULL, NULL, NULL)", pack)

    assert await bench.state(pack) == "dead"
