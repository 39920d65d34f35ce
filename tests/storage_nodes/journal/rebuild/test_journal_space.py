"""The journal is compressed, shrinks with the store, and goes on when the drives are full."""

import pytest

from objstore_core.django_helpers import statements
from storage_nodes.journal import queries
from tests.support.journals import copy_changes, files, parsed
from tests.support.rebuilding import take_snapshot
from workers.handlers.journaling import journal


def test_it_is_compressed_once_every_host_can_read_that(source):
    space = source.bucket("")
    for version in (1, 2):
        statements.changed("UPDATE node SET journal_version = %s WHERE name = 'node-2'", version)
        source.do(space, "put", f"key-{version}", b"data")
        copy_changes()

    assert [parsed(copies[0])[0].version for copies in files(source.storage).values()] == [1, 2]
    assert source.rebuild().rows["version"] == 2


@pytest.mark.parametrize(
    ("created", "upgraded", "version"),
    [("1 hour", "1 hour", 2), ("1 year", "6 days", 1), ("1 year", "8 days", 2)],
    ids=["a new database", "just upgraded", "upgraded long ago"],
)
def test_the_former_release_can_read_it_for_a_week(source, created, upgraded, version):
    statements.changed(
        "UPDATE django_migrations SET applied = now() - CASE WHEN app = 'storage_nodes'"
        " AND name >= '0025' THEN %s::interval ELSE %s::interval END",
        upgraded,
        created,
    )

    assert queries.state(0).version == version


def test_a_store_that_has_shrunk_takes_two_snapshots(source):
    statements.changed(
        "UPDATE journal_state SET snapshot_bytes = 100 << 20, bytes = 30 << 20, segments = 1"
    )

    for _ in range(4):
        copy_changes(journal.SNAPSHOT)

    assert len(source.journal("snap")) == 1 + 2


def test_full_drives_take_the_snapshot_of_a_new_lineage(source, monkeypatch):
    drives = source.storage.for_journal()
    monkeypatch.setattr(source.storage, "for_journal", lambda: drives)
    monkeypatch.setattr(source.storage, "writable", list)
    queries.begin_lineage(queries.state(0), 1000)

    take_snapshot()

    assert source.journal("snap")[-1].number == 1001
