"""Which of the journal's files are told, when some are damaged, missing, or of another history."""

from __future__ import annotations

import pytest

from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal.rebuild.rebuilding import rebuild
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import spill, take_snapshot
from tests.support.rebuilt import Source
from tests.support.tables import rows
from workers.handlers.journaling.journal import SNAPSHOT


def go_on(source: Source) -> None:
    """The rebuilt database begins a history of its own, and something happens in it."""
    with session.pointed_at(source.target):
        copy_changes()
        copy_changes(SNAPSHOT)
        accounts.create_tenant("after")
        copy_changes()


def test_duplicates_are_harmless(source: Source) -> None:
    bucket = source.bucket("Enabled")
    reached = statements.rows("SELECT number, xid::text, id FROM journal_state")[0]
    for number in range(4):
        source.do(bucket, "put", f"key-{number}", b"x")
        copy_changes()
    # As if every round had been taken for lost: all is copied again, as files of the same numbers.
    statements.changed(
        "UPDATE journal_state SET number = %(n)s, xid = %(x)s::text::xid8, id = %(i)s",
        n=reached[0],
        x=reached[1],
        i=reached[2],
    )
    copy_changes()

    report = source.rebuild()

    source.check()
    assert report.gaps == []


def test_damaged_copies_of_the_journal_are_passed_over(source: Source) -> None:
    source.story(7, "Enabled", steps=15)
    for holder in source.holders()[:3]:
        for name, held in source.storage.everything[holder].shards.items():
            held[len(held) // 2] ^= 1 if isinstance(name, JournalName) else 0

    source.rebuild()

    source.check()


def test_a_number_only_postgresql_can_read_is_rebuilt(source: Source) -> None:
    source.story(7, "Enabled", steps=5)
    digits = "9" * 400
    statements.changed("UPDATE account_user SET policy = %s::jsonb", f'{{"Version": {digits}}}')
    take_snapshot()

    source.rebuild()

    source.check()


def test_a_missing_file_of_the_journal_is_a_gap_that_must_be_accepted(source: Source) -> None:
    bucket = source.bucket("Enabled")
    for number in range(3):
        source.do(bucket, "put", f"key-{number}", b"x")
        copy_changes()
    source.forget(source.journal()[-2])

    with pytest.raises(ConfigurationError, match="gap"):
        source.rebuild()
    assert rows(source.target, ["version", "tenant"]) == {"version": [], "tenant": []}

    report = source.rebuild(accept_gaps=True)
    assert len(report.gaps) == 1
    keys = [row["key"] for row in rows(source.target, ["version"])["version"]]
    assert keys == ["key-0", "key-2"]


def test_a_damaged_snapshot_is_no_gap_while_an_older_one_tells_the_same(source: Source) -> None:
    source.story(7, "Enabled", steps=15)
    take_snapshot()
    accounts.create_tenant("late")
    copy_changes()
    newest = source.journal("snap")[-1]
    for store in source.storage.everything.values():
        if newest in store.shards:
            store.shards[newest][300] ^= 1

    report = source.rebuild()

    source.check()
    assert report.damaged_journal_files == [str(newest)]


def test_a_later_history_without_its_snapshot_is_a_gap(
    source: Source, django_db_blocker: session.Blocker
) -> None:
    source.rebuild()
    go_on(source)
    source.forget(source.journal("snap")[-1])

    with session.current().fresh_database(django_db_blocker) as third:
        paths = spill(source.storage, source.below / "again")
        with pytest.raises(ConfigurationError, match="later history"):
            rebuild(third, list(paths.values()))


def test_drives_without_a_snapshot_are_refused(source: Source) -> None:
    for name in source.journal("snap"):
        source.forget(name)

    with pytest.raises(ConfigurationError, match="snapshot"):
        source.rebuild()


def test_a_second_rebuild_reads_what_the_rebuilt_database_journaled(
    source: Source, django_db_blocker: session.Blocker
) -> None:
    source.story(9, "Enabled", steps=15)
    source.rebuild()
    go_on(source)

    with session.current().fresh_database(django_db_blocker) as third:
        paths = spill(source.storage, source.below / "again")
        rebuild(third, list(paths.values()))
        names = {row["name"] for row in rows(third, ["tenant"])["tenant"]}
        versions = rows(third, ["version"])

    assert "after" in names
    assert versions == rows(source.target, ["version"])
