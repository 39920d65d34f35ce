"""A real node removes files only for a database that covers its drives' marks."""

import json
import shutil
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace
from uuid import UUID, uuid4

import pytest

from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import QuorumNotMet, RemovalHeld
from storage_nodes.cluster.health import Health
from storage_nodes.cluster.marking import mark_ahead, mark_drives, require_merge
from storage_nodes.formats.shard_name import JournalName, ShardName
from storage_nodes.node import history_mark
from storage_nodes.node.disk import CWD, Disk, OwnedFd
from tests.support.nodes import RunningNode, eventually, make_known, running_node
from tests.support.repository import REPOSITORY

pytestmark = pytest.mark.cluster
SHARD = ShardName(UUID(int=7), 1, 0)
CHANGE = "INSERT INTO change (kind, body) VALUES ('test', '{}') RETURNING xid::text::bigint"


@pytest.fixture
def node():
    with running_node(drives=2) as running:
        yield running


class Watched:
    def __init__(self, node, rows, health):
        self.node, self.rows, self.health = node, rows, health
        self.stores = [node.http(0), node.http(1)]

    async def until(self, question, answer):
        async def after_a_round():
            await self.health.round()
            return await question()

        await eventually(after_a_round, answer)

    async def removable(self):
        """For each drive, whether it is marked and purges its trash when asked."""
        found = []
        for store, path in zip(self.stores, self.node.paths, strict=True):
            try:
                await store.empty_trash(3600.0)
            except RemovalHeld:
                found.append(False)
            else:
                found.append((path / history_mark.FILE).exists() or None)
        return found

    def states(self):
        listed = (
            "SELECT c.state FROM drive_coverage c JOIN drive d ON d.id = drive_id ORDER BY path"
        )
        return [state for (state,) in self.rows.execute(listed)]

    def may_collect(self):
        return self.rows.execute("SELECT may_collect()").fetchone()[0]

    def is_outdated(self):
        return self.rows.execute("SELECT history_is_outdated()").fetchone()[0]

    async def publish(self, number, name):
        file = await self.stores[number].create(name, purpose="shard", header=b"x")
        await file.publish()

    async def restart(self, first_mark=None):
        await self.health.close()
        self.node.stop()
        if first_mark is not None:
            (self.node.paths[0] / history_mark.FILE).write_text(first_mark)
        self.node.start()
        self.rows.execute("UPDATE node SET address = %s", [self.node.address])
        for store in self.stores:
            await store.close()
        self.stores = [self.node.http(0), self.node.http(1)]


@asynccontextmanager
async def watched(node, rows):
    make_known(rows, node)
    lanes = Lanes(config().database, misc=1)
    made = Watched(node, rows, Health(lanes, config(), node.key))
    try:
        yield made
    finally:
        for one in (*made.stores, made.health, lanes):
            await one.close()


def mark_of(path):
    return json.loads((path / history_mark.FILE).read_text())


async def test_marks_follow_the_database_and_a_restarted_node_waits_for_permission(node, rows):
    async with watched(node, rows) as it:
        await it.until(it.removable, [True, True])
        [(xid,)] = rows.execute(CHANGE)

        async def are_advanced():
            return all(mark_of(path)["position"] >= xid for path in node.paths)

        await it.until(are_advanced, True)
        await it.restart()

        assert await it.removable() == [False, False]
        await it.until(it.removable, [True, True])
        assert it.may_collect()


async def test_a_clean_stop_marks_the_drives_that_answer_without_waiting_for_a_poll(node, rows):
    make_known(rows, node)
    stopped = RunningNode(node.home, name="stopped")
    stopped.start()
    make_known(rows, stopped)
    stopped.stop()
    nodes = replace(config().nodes, key_file=node.home / "keys" / "node.key")

    for _ in range(2):
        [(xid,)] = rows.execute(CHANGE)
        await mark_drives(replace(config(), nodes=nodes))

        assert [mark_of(path)["position"] >= xid for path in node.paths] == [True, True]


async def test_marks_for_a_standbys_changes_stop_the_store_and_are_not_replaced(node, rows):
    settings = replace(
        config(), nodes=replace(config().nodes, key_file=node.home / "keys/node.key")
    )
    first, other = (history_mark.Mark(history=uuid4(), position=7, lineage=uuid4()) for _ in "ab")
    async with watched(node, rows) as it:
        await it.until(it.removable, [True, True])

        await mark_ahead(settings, first, 2)
        with pytest.raises(QuorumNotMet):
            await mark_ahead(settings, other, 1)

        await it.health.round()
        assert it.is_outdated()
        assert [mark_of(path)["history"] for path in node.paths] == [str(first.history)] * 2
        assert await it.removable() == [False, False]


@pytest.mark.parametrize(
    ("state", "journal_number", "has_newer_rules", "own_mark"),
    [
        pytest.param("covered", None, None, None, id="no recovery"),
        pytest.param("unverified", 5, None, None, id="not compared since its return"),
        pytest.param("ahead", 5, None, "same", id="not examined yet"),
        pytest.param("ahead", 5, False, "same", id="its own journal has no rules"),
        pytest.param("ahead", 5, False, "other", id="marked for another journal"),
        pytest.param("ahead", None, None, "same", id="ahead before the recovery"),
    ],
)
async def test_a_merge_is_required_even_if_the_second_drive_has_missed_a_recovery(
    node, rows, state, journal_number, has_newer_rules, own_mark
):
    settings = replace(
        config(), nodes=replace(config().nodes, key_file=node.home / "keys/node.key")
    )
    mark = history_mark.Mark(history=uuid4(), position=7, lineage=uuid4())
    lineage = {None: None, "same": mark.lineage, "other": uuid4()}[own_mark]
    own = own_mark and json.dumps(
        {"history": str(mark.history), "position": 6, "lineage": str(lineage)}
    )
    async with watched(node, rows) as it:
        await it.until(it.removable, [True, True])
        await it.restart(own)
        rows.execute(
            "UPDATE drive_coverage SET state = %s, journal_number = %s, has_newer_rules = %s,"
            " lineage = %s WHERE drive_id = (SELECT id FROM drive ORDER BY path LIMIT 1)",
            [state, journal_number, has_newer_rules, lineage],
        )

        # With one marked drive, the host keeps its pending mark until its own journal is merged.
        with pytest.raises(QuorumNotMet) if own_mark == "other" else nullcontext():
            await require_merge(settings, mark)

        await it.health.round()
        assert it.is_outdated()
        assert it.states() == ["ahead", "ahead"]
        assert mark_of(node.paths[1])["position"] == mark.position


@pytest.mark.parametrize("position", [0, history_mark.UNREADABLE])
async def test_a_mark_that_no_merge_would_accept_is_not_used_to_require_one(node, rows, position):
    settings = replace(
        config(), nodes=replace(config().nodes, key_file=node.home / "keys/node.key")
    )
    async with watched(node, rows) as it:
        await it.until(it.removable, [True, True])
        await it.restart(json.dumps({"history": str(uuid4()), "position": position}))
        rows.execute(
            "UPDATE drive_coverage SET state = 'unverified', journal_number = 5"
            " WHERE drive_id = (SELECT id FROM drive ORDER BY path LIMIT 1)"
        )

        with pytest.raises(QuorumNotMet):
            await require_merge(
                settings, history_mark.Mark(history=uuid4(), position=7, lineage=uuid4())
            )

        assert it.states() == ["ahead", "ahead"]
        assert not it.is_outdated()


@pytest.mark.parametrize("newer", ["position", "history", "damaged"])
async def test_one_drive_that_is_ahead_holds_removals_on_all(node, rows, newer):
    async with watched(node, rows) as it:
        await it.until(it.removable, [True, True])
        await it.publish(1, SHARD)
        mark = mark_of(node.paths[0])
        content = {
            "position": json.dumps(mark | {"position": mark["position"] + 10**6}),
            "history": json.dumps(mark | {"history": str(uuid4())}),
            "damaged": "{",
        }[newer]
        await it.restart(content)
        [(xid,)] = rows.execute(CHANGE)

        async def is_the_other_advanced():
            return mark_of(node.paths[1])["position"] >= xid

        await it.until(is_the_other_advanced, True)

        assert it.states() == ["ahead", "covered"]
        assert not it.is_outdated()
        assert not it.may_collect()
        assert await it.removable() == [False, False]
        with pytest.raises(RemovalHeld):
            await it.stores[1].trash(SHARD)
        assert (node.paths[0] / history_mark.FILE).read_text() == content


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_two_newer_marks_stop_the_store_and_damaged_ones_do_not(node, rows, is_damaged):
    content = "{" if is_damaged else json.dumps({"history": str(uuid4()), "position": 9})
    async with watched(node, rows) as it:
        (node.paths[1] / history_mark.FILE).write_text(content)
        await it.restart(content)

        async def states():
            return it.states()

        await it.until(states, ["ahead", "ahead"])

        assert it.is_outdated() != is_damaged


@pytest.mark.parametrize(("number", "state"), [(5, "covered"), (6, "ahead")])
async def test_a_drive_that_a_recovery_missed_is_judged_by_its_journal_too(
    node, rows, number, state
):
    async with watched(node, rows) as it:
        await it.publish(0, JournalName(number, 1, "jrn"))
        rows.execute(
            "INSERT INTO drive_coverage (drive_id, state, journal_number)"
            " SELECT id, 'unverified', 5 FROM drive"
        )
        assert not it.may_collect()

        await it.until(it.removable, [state == "covered"] * 2)

        assert it.states() == [state, "covered"]
        assert not it.is_outdated()
        examinations = rows.execute("SELECT FROM job WHERE subject LIKE 'examine:%'").rowcount
        assert examinations == (state == "ahead")


def test_a_mark_of_version_1_is_read(tmp_path):
    shutil.copy(REPOSITORY / "tests/golden/history-mark-1.json", tmp_path / history_mark.FILE)
    root = OwnedFd(Disk().open_folder(str(tmp_path), root=CWD))

    assert history_mark.read(root.fd) == history_mark.Mark(
        history=UUID("6f1c1d0e-52b7-4f0b-9a63-0d1f6c1f3a11"),
        position=7312,
        lineage=UUID("b0a6f9a4-3c55-4b0e-8f0e-5a0c7e9d2c42"),
        journaled=7309,
    )
