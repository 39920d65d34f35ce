"""The upkeep of the journal: copies put back, snapshots, needless files dropped, new histories."""

from __future__ import annotations

from datetime import timedelta

import pytest

from objstore_core.base import clock
from objstore_core.base.errors import QuorumNotMet
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.formats.shard_name import FileName, JournalName
from storage_nodes.maintenance import retired
from tests.support.clock import FakeClock
from tests.support.drives import MemoryStorage
from tests.support.journals import begin, change, copy_changes, files, kinds, reached, settle
from tests.support.work import Claim
from workers.handlers.journaling import journal
from workers.handlers.journaling.journal import COPY_EVERY_S, LEAST_BYTES, SNAPSHOT
from workers.runtime.runner import run_job

OWED = "SELECT subject FROM job WHERE family = 'journal'"


def test_a_failing_drive_is_left_out_and_made_up_for(drives: MemoryStorage) -> None:
    begin()
    [holder, *_] = [n for n, store in drives.everything.items() if store.shards]
    drives.everything[holder].fenced = True
    statements.changed("UPDATE journal_state SET tended = now()")
    change()
    copy_changes()
    [name, *_] = files(drives)
    assert len(files(drives)[name]) == 3

    drives.only_reads(holder)
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()

    assert [len(copies) for copies in files(drives).values()] == [4]


def test_too_few_drives_write_nothing_that_counts(drives: MemoryStorage) -> None:
    begin()
    change()
    before = reached()
    for store in list(drives.everything.values())[2:]:
        store.fenced = True

    with pytest.raises(QuorumNotMet, match=r"needs 3 drives, but [0-2] accepted"):
        copy_changes()

    assert reached() == before


def test_changes_are_copied_while_every_drive_is_full(drives: MemoryStorage) -> None:
    begin()
    drives.fill(*drives.everything)
    change("deleted")
    copy_changes()

    [copies] = files(drives).values()
    assert len(copies) == 4
    assert kinds(drives) == ["deleted"]


def test_after_long_trouble_changes_are_copied_within_seconds(drives: MemoryStorage) -> None:
    begin()
    change()
    settle()
    for store in drives.everything.values():
        store.fenced = True
    assert statements.one("SELECT queue_slot('journal', 2)")
    job = Job.objects.get(family="journal", key__startswith="slot:")
    for _ in range(8):
        Job.objects.filter(pk=job.pk).update(run_at=clock.now())
        run_job(job.pk)

    job.refresh_from_db()
    assert job.attempts == 8
    assert job.run_at - clock.now() < timedelta(seconds=5)


def test_a_lost_drives_copies_are_put_elsewhere(drives: MemoryStorage) -> None:
    begin()
    change()
    copy_changes()
    [holder, *_] = [n for n, store in drives.everything.items() if store.shards]
    drives.lose(holder)
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()

    copies = [*files(drives).values(), *files(drives, "snap").values()]
    assert [len(each) for each in copies] == [4, 4]
    assert all(len(set(each)) == 1 for each in copies)


def test_changes_go_between_the_parts_of_a_long_upkeep(drives: MemoryStorage) -> None:
    begin()
    for _ in range(2):
        change()
        copy_changes()
    [holder, *_] = [n for n, store in drives.everything.items() if store.shards]
    drives.lose(holder)
    statements.changed("UPDATE journal_state SET tended = NULL")
    seen: list[object] = []

    with clock.use(FakeClock()) as fake:
        assert isinstance(fake, FakeClock)

        async def takes_long(step: str, name: FileName) -> None:
            if step == "open":
                fake.advance(COPY_EVERY_S)

        drives.attend(takes_long)
        settle()
        for _ in journal.journal("", None, Claim()):  # type: ignore[arg-type]
            seen.append(reached())
            change()
            settle()

    copies = [*files(drives).values(), *files(drives, "snap").values()]
    assert [len(each) for each in copies] == [4] * len(copies)
    assert len(set(seen)) >= 3


def test_a_damaged_copy_is_never_the_source_of_another(drives: MemoryStorage) -> None:
    begin()
    change()
    copy_changes()
    [first, second, *_] = [n for n, store in drives.everything.items() if store.shards]
    for name, held in drives.everything[first].shards.items():
        if isinstance(name, JournalName):
            held[200] ^= 1
    drives.lose(second)
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()

    [copies] = files(drives).values()
    assert sorted(copies.count(each) for each in set(copies)) == [1, 4]


def test_a_snapshot_is_owed_when_the_files_have_grown(drives: MemoryStorage) -> None:
    begin()
    statements.changed("DELETE FROM job")
    change()
    copy_changes()
    assert statements.rows(OWED) == []

    statements.changed("UPDATE journal_state SET bytes = %(almost)s", almost=LEAST_BYTES - 1)
    change()
    copy_changes()

    assert statements.rows(OWED) == [(SNAPSHOT,)]


def test_a_snapshot_that_failed_is_still_owed(drives: MemoryStorage) -> None:
    begin()
    statements.changed("UPDATE journal_state SET bytes = %(many)s", many=LEAST_BYTES)
    change()
    copy_changes()
    for store in drives.everything.values():
        store.fenced = True
    with pytest.raises(NotYet, match="drives"):
        copy_changes(SNAPSHOT)
    for store in drives.everything.values():
        store.fenced = False

    copy_changes(SNAPSHOT)

    assert len(files(drives, "snap")) == 2


def test_a_clock_that_was_put_back_does_not_hold_up_the_upkeep(drives: MemoryStorage) -> None:
    begin()
    change()
    copy_changes()
    [holder, *_] = [n for n, store in drives.everything.items() if store.shards]
    drives.lose(holder)
    statements.changed("UPDATE journal_state SET tended = now() + interval '10 days'")
    copy_changes()

    assert {len(copies) for copies in files(drives).values()} == {4}


def test_what_the_second_newest_snapshot_made_needless_is_trashed(drives: MemoryStorage) -> None:
    begin()
    change("oldest")
    for kind in ("old", "new", "newest"):
        copy_changes()
        statements.changed("UPDATE journal_state SET snapshot_at = now() - interval '2 days'")
        copy_changes(SNAPSHOT)
        change(kind)
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()

    assert len(files(drives, "snap")) == 2
    second = min(files(drives, "snap")).number
    assert all(name.number > second for name in files(drives))
    assert set(kinds(drives)) == {"new", "newest"}


def test_a_database_put_back_begins_a_history_of_its_own(drives: MemoryStorage) -> None:
    begin()
    for _ in range(3):
        change()
        copy_changes()
    newest = max(files(drives)).number
    lineage = statements.rows("SELECT lineage FROM journal_state")
    statements.changed("UPDATE journal_state SET number = 1, tended = NULL")
    copy_changes()
    begin()

    assert statements.rows("SELECT lineage FROM journal_state") != lineage
    assert max(files(drives, "snap")).number > newest


def test_a_restored_backup_begins_a_history_of_its_own(drives: MemoryStorage) -> None:
    begin()
    statements.changed("UPDATE journal_state SET origin = 'another timeline'")
    copy_changes()

    assert statements.rows("SELECT snapshot FROM journal_state") == [(None,)]


def test_a_new_history_copies_nothing_that_its_snapshot_holds(drives: MemoryStorage) -> None:
    begin()
    change("old", number=3)
    copy_changes()
    statements.changed("UPDATE journal_state SET origin = 'another timeline'")
    copy_changes()
    copy_changes(SNAPSHOT)
    change("new")
    copy_changes()

    assert kinds(drives).count("old") == 3
    assert kinds(drives)[-1] == "new"


def test_a_history_begins_above_what_silent_drives_may_hold(drives: MemoryStorage) -> None:
    begin()
    statements.changed("DELETE FROM journal_state")
    for store in drives.everything.values():
        store.gone = True
    with pytest.raises(NotYet, match="could not be listed"):
        copy_changes()
    [*silent, first_to_answer] = drives.everything.values()
    first_to_answer.gone = False
    copy_changes()
    for store in silent:
        store.gone = False
    copy_changes(SNAPSHOT)

    first, second = files(drives, "snap")
    assert second.number > first.number


def test_changes_of_another_server_are_not_taken_for_new_ones(drives: MemoryStorage) -> None:
    """A dump keeps the transaction ids of the server it was taken from."""
    begin()
    change("old")
    statements.changed("UPDATE change SET xid = (xid::text::bigint + 1e9)::bigint::text::xid8")
    change("new")
    statements.changed("UPDATE journal_state SET origin = 'another server'")
    copy_changes(settled=False)

    assert statements.rows("SELECT kind FROM change") == [("new",)]


def test_garbage_of_another_server_is_cleared_here_as_well(drives: MemoryStorage) -> None:
    statements.changed(
        "INSERT INTO retired_layout (segment_id, epoch, drives, layout, not_before, since)"
        " VALUES (gen_random_uuid(), 1, '{1}', 'coded', now(), '999999999999')"
    )
    begin()
    change("not copied yet")

    assert len(retired.due(9)) == 1
