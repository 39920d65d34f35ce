"""What is observed of nodes and drives, and what follows from it."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from uuid import UUID

import psycopg
import pytest

from objstore_core.base import clock
from objstore_core.base import config as configuration
from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from storage_nodes.cluster.health import NODE_PATIENCE, Health, heartbeats, run
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node.keyfile import NodeKey
from tests.support.clock import ShiftedClock
from tests.support.nodes import (
    RunningNode,
    eventually,
    make_known,
    make_segment,
    running_node,
    wait_until,
)

pytestmark = pytest.mark.cluster
GONE_AFTER_S = 1000.0
Rows = psycopg.Connection[tuple[object, ...]]


@pytest.fixture(scope="module")
def shared() -> Iterator[RunningNode]:
    with running_node(drives=2) as node:
        yield node


@pytest.fixture
def own() -> Iterator[RunningNode]:
    with running_node(drives=2) as node:
        yield node


@pytest.fixture
def moment() -> Iterator[ShiftedClock]:
    shifted = ShiftedClock()
    with clock.use(shifted):
        yield shifted


@asynccontextmanager
async def watching(node: RunningNode, rows: Rows) -> AsyncIterator[Health]:
    """An observer of a registered node."""
    make_known(rows, node)
    with configuration.override(nodes={"gone_after_s": GONE_AFTER_S}):
        lanes = Lanes(config().database, misc=1)
        health = Health(lanes, config(), node.key)
        yield health
        await health.close()
        await lanes.close()


def states(rows: Rows) -> list[object]:
    return [state for (state,) in rows.execute("select state from drive order by path")]


def node_states(rows: Rows) -> dict[object, object]:
    return dict(rows.execute("select name, state from node").fetchall())


def make_silent_node(rows: Rows) -> None:
    """A node with a drive, at an address where nobody listens."""
    silent = UUID(int=1)
    rows.execute(
        "insert into node (id, name, zone_id, address, socket, host)"
        " select %s, 'silent', id, 'http://127.0.0.1:1', '', 'elsewhere' from zone",
        (silent,),
    )
    rows.execute(
        "insert into drive (uuid, node_id, path, size_bytes, free_bytes, device)"
        " values (%s, %s, '/', 1, 1, 1)",
        (silent, silent),
    )


def drive_ids(rows: Rows) -> list[int]:
    return [int(str(one)) for (one,) in rows.execute("select id from drive order by path")]


@asynccontextmanager
async def drive_away(node: RunningNode, number: int = 0) -> AsyncIterator[Path]:
    """A drive's directory is elsewhere, and its node has noticed."""
    away = node.home / f"away-{number}"
    node.paths[number].rename(away)
    await told(node, number, "gone")
    try:
        yield away
    finally:
        if away.exists():
            await bring_back(node, away, number)


async def bring_back(node: RunningNode, away: Path, number: int = 0) -> None:
    away.rename(node.paths[number])
    await told(node, number, "serving")


async def told(node: RunningNode, number: int, state: str) -> None:
    """Wait until the node says so itself."""
    http = node.http_node()

    async def says() -> str:
        found = await http.drives(node.name)
        return str(found["drives"][number]["state"])

    await eventually(says, state)
    await http.close()


async def test_what_a_node_says_is_written_down(shared: RunningNode, rows: Rows) -> None:
    async with watching(shared, rows) as health:
        rows.execute("update node set state = 'down', host = '', last_seen = null")
        rows.execute("update drive set size_bytes = 0, free_bytes = 0, device = null")
        await health.round()

    assert rows.execute(
        "select state, host <> '', last_seen > now() - interval '1 hour' from node"
    ).fetchall() == [("up", True, True)]
    assert (
        rows.execute(
            "select state, size_bytes > 0, free_bytes > 0, device is not null from drive"
        ).fetchall()
        == [("active", True, True, True)] * 2
    )


async def test_a_drive_is_gone_once_its_identity_was_missing_long_enough(
    shared: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    async with watching(shared, rows) as health, drive_away(shared):
        await health.round()
        moment.shift_s += GONE_AFTER_S - 500
        await health.round()
        assert states(rows) == ["active", "active"]

        moment.shift_s += 500
        await health.round()
        assert states(rows) == ["gone", "active"]


async def test_a_drive_that_was_back_meanwhile_starts_over(
    shared: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    async with watching(shared, rows) as health:
        async with drive_away(shared):
            await health.round()
        await health.round()
        moment.shift_s += GONE_AFTER_S
        async with drive_away(shared):
            await health.round()
            moment.shift_s += GONE_AFTER_S - 500
            await health.round()

    assert states(rows) == ["active", "active"]


async def test_an_observer_that_starts_late_condemns_nothing(
    shared: RunningNode, rows: Rows
) -> None:
    async with watching(shared, rows) as health, drive_away(shared):
        rows.execute("update drive set last_seen = now() - interval '1 year'")
        await health.round()

        assert states(rows) == ["active", "active"]


@pytest.mark.parametrize(("draining", "state"), [(False, "active"), (True, "draining")])
async def test_a_drive_that_returns_is_what_it_was(
    shared: RunningNode,
    rows: Rows,
    draining: bool,
    state: str,
) -> None:
    async with watching(shared, rows) as health:
        rows.execute(
            "update drive set state = 'gone', gone_since = now(), draining = %s", (draining,)
        )
        await health.round()

    assert states(rows) == [state, state]
    assert rows.execute("select count(gone_since) from drive").fetchone() == (0,)


async def test_a_removed_drive_stays_removed(shared: RunningNode, rows: Rows) -> None:
    async with watching(shared, rows) as health:
        rows.execute("update drive set state = 'removed'")
        await health.round()

    assert states(rows) == ["removed", "removed"]


async def test_a_fenced_drive_is_shown_with_its_reason(own: RunningNode, rows: Rows) -> None:
    store = own.http()
    await store.report_error(ShardName(UUID(int=1), 1, 0), 5)
    async with watching(own, rows) as health:
        await told(own, 0, "fenced")
        await health.round()
        assert states(rows) == ["fenced", "active"]
        [(reason,)] = rows.execute("select reason from drive where state = 'fenced'").fetchall()
        assert "EIO" in str(reason)

        await store.clear_fence()
        await told(own, 0, "serving")
        await health.round()
        assert states(rows) == ["active", "active"]
    await store.close()


async def test_a_silent_node_is_down_and_keeps_its_drives_for_long(
    shared: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    async with watching(shared, rows) as health:
        make_silent_node(rows)
        for _ in range(3):
            await health.round()
        assert node_states(rows) == {shared.name: "up", "silent": "down"}

        moment.shift_s += GONE_AFTER_S * 2
        await health.round()
        assert states(rows) == ["active", "active", "active"]

        moment.shift_s += GONE_AFTER_S * NODE_PATIENCE
        await health.round()
        assert states(rows) == ["gone", "active", "active"]


async def test_an_observer_that_reaches_no_node_condemns_none(
    own: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    """Its network may be gone, or its key another; gateways write and read as before."""
    async with watching(own, rows) as health:
        make_silent_node(rows)
        await health.round()
        own.kill()
        for _ in range(5):
            await health.round()
            moment.shift_s += GONE_AFTER_S * NODE_PATIENCE
        assert node_states(rows) == {own.name: "up", "silent": "up"}

        own.start()
        await health.round()

        # Nor does the first that answers again condemn the others for that time.
        assert states(rows) == ["active", "active", "active"]


async def test_a_node_that_another_observer_hears_is_not_condemned(
    shared: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    """One dispatcher has no route to it, or a clock that is wrong."""
    async with watching(shared, rows) as sound:
        lanes = Lanes(config().database, misc=1)
        deaf = Health(lanes, config(), NodeKey(cluster=shared.key.cluster, secret=b"another" * 5))
        for _ in range(5):
            await sound.round()
            await deaf.round()
            assert rows.execute("select state from node").fetchall() == [("up",)]
            moment.shift_s += GONE_AFTER_S * NODE_PATIENCE

        assert states(rows) == ["active", "active"]
        await deaf.close()
        await lanes.close()


async def test_a_node_that_answers_again_is_up(own: RunningNode, rows: Rows) -> None:
    async with watching(own, rows) as health:
        rows.execute("update node set state = 'down'")
        await health.round()

    assert rows.execute("select state from node").fetchall() == [("up",)]


async def test_what_a_gone_drive_held_is_owed_least_redundant_first(
    shared: RunningNode, moment: ShiftedClock, rows: Rows
) -> None:
    async with watching(shared, rows) as health:
        lost, kept = drive_ids(rows)
        make_segment(rows, 1, "ec-2-1", "coded", [lost, kept, kept + 100])
        make_segment(rows, 2, "ec-2-1", "coded", [kept, kept + 100, kept + 101])
        make_segment(rows, 3, "rep-3", "replicated", [lost, kept, kept + 100])
        make_segment(rows, 4, "ec-2-1", "coded", [lost, kept, kept + 100], state="dead")
        make_segment(rows, 5, "rep-3", "replicated", [lost, kept, kept + 100])
        rows.execute(
            "insert into segment_shard (segment_id, epoch, index, state)"
            " values (%s, 1, 1, 'corrupt')",
            (UUID(int=5),),
        )
        async with drive_away(shared):
            await health.round()
            moment.shift_s += GONE_AFTER_S
            await health.round()

    assert rows.execute(
        "select subject, priority from job where family = 'repair' order by subject"
    ).fetchall() == [
        (str(UUID(int=1)), 0),
        (str(UUID(int=3)), 1),
        (str(UUID(int=5)), 0),
    ]


async def test_what_a_removed_drive_held_is_owed_with_the_next_round(
    shared: RunningNode, rows: Rows
) -> None:
    async with watching(shared, rows) as health:
        dead, kept = drive_ids(rows)
        make_segment(rows, 1, "rep-3", "replicated", [dead, kept, kept + 100])
        await health.round()
        assert rows.execute("select count(*) from job where family = 'repair'").fetchone() == (0,)

        rows.execute("update drive set state = 'removed' where id = %s", (dead,))
        await health.round()

    assert rows.execute("select subject from job where family = 'repair'").fetchall() == [
        (str(UUID(int=1)),)
    ]


def test_the_loop_survives_what_goes_wrong_and_ends_when_told(
    shared: RunningNode, rows: Rows, tmp_path: Path
) -> None:
    make_known(rows, shared)
    rows.execute("update drive set state = 'gone'")
    rows.execute("alter table node rename to elsewhere")
    key_file = tmp_path / "node.key"
    stop = threading.Event()
    with configuration.override(nodes={"key_file": key_file, "poll_s": 0.05}):
        loop = threading.Thread(target=run, args=(stop,))
        loop.start()
        # First there is no key, then no table, then a store.
        key_file.write_text((shared.home / "keys" / "node.key").read_text())
        rows.execute("alter table elsewhere rename to node")
        wait_until(lambda: states(rows) == ["active", "active"])
        stop.set()
        loop.join(60)

    assert not loop.is_alive()


async def test_a_removed_hosts_node_is_not_asked_until_it_has_a_drive_again(
    shared, rows, monkeypatch
):
    async with watching(shared, rows) as health:
        make_silent_node(rows)
        asked, ask = [], health._ask
        monkeypatch.setattr(health, "_ask", lambda node: asked.append(node.name) or ask(node))
        rows.execute("update node set state = 'down' where name = 'silent'")
        rows.execute("update drive set state = 'removed' where path = '/'")
        await health.round()
        assert len(asked) == 1

        rows.execute(
            "insert into drive (uuid, node_id, path) values (%s, %s, '/new')",
            (UUID(int=2), UUID(int=1)),
        )
        await health.round()
        assert "silent" in asked


async def test_a_quiet_observer_stops_writing_but_misses_nothing(own, rows, monkeypatch):
    monkeypatch.setattr("storage_nodes.cluster.health.RECORD_EVERY_S", 10**6)

    async def poll_writes():
        before = rows.execute("select max(last_seen) from node").fetchone()
        await health.poll()
        return rows.execute("select max(last_seen) from node").fetchone() != before

    async def settle():
        async with asyncio.timeout(60):
            while await poll_writes():
                continue

    async with watching(own, rows) as health:
        await settle()
        rows.execute("update node set last_seen = now()")  # another observer
        assert await poll_writes()
        await settle()
        make_silent_node(rows)
        for _ in range(3):
            await health.poll()
        assert sorted(node_states(rows).values()) == ["down", "up"]


async def test_the_release_is_recorded_and_a_drive_that_was_rolled_back_is_scrubbed(own, rows):
    async with watching(own, rows) as health:

        async def has_marks():
            await health.round()
            return rows.execute("select count(last_mark) from drive").fetchone() == (2,)

        await eventually(has_marks, True)
        first = drive_ids(rows)[0]
        later = """update drive set last_mark = last_mark || '{"position": 999999999}'"""
        rows.execute(f"{later} where id = {first}")
        await health.round()

    scrubs = rows.execute("select key from job where detail ? 'rolled_back'").fetchall()
    assert scrubs == [(f"drive:{first}",)]
    assert rows.execute("select features ? 'compression' from node").fetchall() == [(True,)]


async def test_paused_heartbeats_record_only_changes(own, rows, monkeypatch):
    async def writes(step):
        before = rows.execute("select last_seen from node").fetchone()
        await step()
        return rows.execute("select last_seen from node").fetchone() != before

    async with watching(own, rows) as health:
        monkeypatch.setattr(heartbeats, "are_paused", True)
        await eventually(lambda: writes(health.round), False)
        heartbeats.are_paused = False
        assert await writes(health.poll)

        heartbeats.are_paused = True
        async with drive_away(own):
            assert await writes(health.poll)
            assert not health.hears_all
