"""Consumers of the change feed get every change, or are told to resync."""

from contextlib import closing

import psycopg
import pytest
from django.core.management.base import CommandError

from objstore_core.base.errors import InvalidArgument, ResyncRequired
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs import feed_status
from objstore_core.tenants import accounts
from storage_nodes.journal import feed, queries
from tests.support import session
from tests.support.commands import run, run_json
from tests.support.drives import installed
from tests.support.journals import begin, change, copy_changes, files, kinds, settle
from workers.handlers.journaling.journal import SNAPSHOT
from workers.runtime import gauges

AGED = "INSERT INTO change (kind, at) VALUES ('forget', now() - %s::interval)"


@pytest.fixture
def drives(database):
    with installed() as storage:
        begin()
        subscribe("events")
        yield storage


def subscribe(name):
    feed.finish_resync(name, feed.begin_resync(name))


def read(name="events", **options):
    settle()
    return feed.read(name, kinds=["forget"], **options)


def numbers(batch):
    return [one.body["n"] for one in batch.changes]


def prune():
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()
    return statements.one("SELECT count(*) FROM change")


def test_each_consumer_gets_changes_until_it_acknowledges_them(drives):
    subscribe("other")
    change("forget", 3)
    change("rewrite")
    first = read(limit=2)
    assert (numbers(first), first.has_more) == ([1, 2], True)
    assert read(limit=2) == first

    feed.acknowledge(first, through=first.changes[0].position)
    rest = read()
    assert (numbers(rest), rest.has_more) == ([2, 3], False)
    feed.acknowledge(rest)
    feed.acknowledge(first)

    assert numbers(read()) == []
    assert numbers(read("other")) == [1, 2, 3]
    assert [one["lag_s"] > 0 for one in run_json("feed", "list")] == [False, True]


def test_an_open_transaction_is_waited_for_and_named(database, drives):
    with psycopg.connect(database, application_name="forgotten") as late:
        late.execute(AGED, ["0 s"])
        statements.changed(AGED, "1 min")
        batch = feed.read("events", kinds=["forget"])
        feed.acknowledge(batch)
        blocker = feed_status.blocker()
        gauges.measure()

        assert batch.changes == []
        assert (blocker.pid, blocker.application) == (late.info.backend_pid, "forgotten")
        assert metrics.feed_blocked.values[()] >= 60
    assert len(read().changes) == 2
    assert feed_status.blocker() is None


def test_a_transaction_in_another_database_blocks_nothing(drives):
    with psycopg.connect(session.current().postgres.url("postgres")) as other:
        other.execute("SELECT pg_current_xact_id()")
        change("forget")
        copy_changes()

        assert numbers(read()) == [1]
        assert kinds(drives) == ["forget"]


def test_a_transaction_that_ends_while_the_horizon_is_computed_blocks_nothing(drives):
    with closing(psycopg.connect(session.current().postgres.url("postgres"))) as other:
        foreign = int(other.execute("SELECT pg_current_xact_id()::text").fetchone()[0])
        change("forget")
        settle()
        # `change_horizon` calls this between taking its snapshot and reading the activity.
        statements.changed(
            "CREATE FUNCTION public.pg_stat_clear_snapshot() RETURNS void LANGUAGE sql AS $$"
            f" SELECT pg_terminate_backend({other.info.backend_pid}, 60000);"
            " SELECT pg_catalog.pg_stat_clear_snapshot() $$"
        )
        statements.changed("SET search_path = public, pg_catalog")

        assert feed.horizon() > foreign
        assert statements.one(f"SELECT pg_xact_status('{foreign}')") == "aborted"


@pytest.mark.parametrize("partitioned", [False, True])
def test_pruning_waits_for_a_consumer_up_to_the_bound(drives, partitioned):
    if partitioned:
        statements.changed(
            "CREATE TABLE change_20200101 PARTITION OF change"
            " FOR VALUES FROM ('2020-01-01') TO (now() - interval '4 days')"
        )
    statements.changed(AGED, "6 days")
    assert prune() == 1
    feed.acknowledge(read())
    assert prune() == 0

    statements.changed(AGED, "8 days")
    assert prune() == 0
    with pytest.raises(ResyncRequired, match="7 days"):
        read()
    gauges.measure()
    assert metrics.feed_expired.values == {("events",): 1}


def test_a_resync_keeps_concurrent_changes_and_fences_older_work(drives):
    change("forget", 3)
    stale = read()
    abandoned = feed.begin_resync("events")
    run("feed", "resync", "events")
    with pytest.raises(ResyncRequired):
        feed.finish_resync("events", abandoned)

    generation = feed.begin_resync("events")
    change("forget")
    with pytest.raises(ResyncRequired):
        read()
    feed.finish_resync("events", generation)
    with pytest.raises(ResyncRequired):
        feed.acknowledge(stale)
    assert numbers(read()) == [1]


def test_a_restored_database_or_a_missing_cursor_requires_a_resync(drives):
    statements.changed("UPDATE journal_state SET origin = 'another server'")
    copy_changes()
    with pytest.raises(ResyncRequired, match="restored"):
        read()

    run("feed", "delete", "events")
    with pytest.raises(ResyncRequired, match="rebuilt"):
        read()
    with pytest.raises(CommandError, match="no feed consumer"):
        run("feed", "delete", "events")


def test_rows_arrive_without_their_secrets(drives):
    made = accounts.create_tenant("acme")
    settle()
    found = {one.table: one for one in feed.read("events", kinds=["configuration"]).changes}
    assert found["access_key"].row["id"] == made.access_key
    assert "secret" not in repr(found["access_key"])


def test_a_migration_is_followed_by_one_snapshot(drives):
    assert not queries.state(60).schema_changed
    statements.changed("INSERT INTO django_migrations VALUES (DEFAULT, 'jobs', 'next', now())")
    copy_changes(SNAPSHOT)
    copy_changes(SNAPSHOT)
    assert len(files(drives, "snap")) == 2


def test_an_operator_requests_a_resync_in_the_admin(operator):
    subscribe("events")
    operator.post("/admin/jobs/feedcursor/", {"action": "resync", "_selected_action": "events"})
    with pytest.raises(ResyncRequired, match="operator"):
        feed.read("events")


@pytest.mark.parametrize(
    "bad", [{"name": "a\0"}, {"name": "a" * 201}, {"limit": 0}, {"limit": 10_001}, {"kinds": "put"}]
)
def test_bad_arguments_are_refused(bad):
    with pytest.raises(InvalidArgument):
        feed.read(**{"name": "events"} | bad)
