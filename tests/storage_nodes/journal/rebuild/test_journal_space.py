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
    ("backup_age", "version"),
    [("3 days", 2), ("36 hours", 1), ("1 hour", 2)],
    ids=["before a rebuild", "before the upgrade", "after the upgrade"],
)
def test_it_stays_readable_for_the_release_that_took_a_backup(source, backup_age, version):
    statements.changed(
        "UPDATE django_migrations SET applied = now() - CASE WHEN app = 'storage_nodes'"
        " AND name >= '0025' THEN interval '1 day' ELSE interval '2 days' END"
    )
    statements.changed(
        "INSERT INTO backup (id, state, finished, chain, size_bytes, stored_bytes)"
        " VALUES ('only', 'verified', now() - %s::interval, '', 1, 1)",
        backup_age,
    )
    assert queries.state(0).version == version

    statements.changed("DELETE FROM backup")
    assert queries.state(0).version == 2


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
