"""The journal while one of its drives answers, but late: the others are enough."""

from __future__ import annotations

import asyncio

import psycopg
import pytest

from objstore_core.django_helpers import statements
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.formats.shard_name import FileName
from storage_nodes.journal import files as journal_files
from tests.support.drives import MemoryStorage
from tests.support.journals import begin, change, copy_changes, files
from workers.handlers.journaling import journal

SLOW_S = 3.0


@pytest.fixture(autouse=True)
def short_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal_files, "GRACE_S", 0.3)
    monkeypatch.setattr(journal, "COPY_EVERY_S", 0.1)


def holder(drives: MemoryStorage) -> int:
    """A drive of the journal."""
    return next(n for n, store in drives.everything.items() if store.shards)


@pytest.mark.parametrize("slow_step", ["create", "sync"])
def test_a_slow_drive_is_left_behind_once_and_replaced(
    drives: MemoryStorage, monkeypatch: pytest.MonkeyPatch, slow_step: str
) -> None:
    monkeypatch.setattr(journal_files, "SYNC_EVERY", 1)
    begin()
    statements.changed("UPDATE journal_state SET tended = now()")
    drives.avoided = Avoided(60.0)
    met: list[str] = []

    async def attend(step: str, _: FileName) -> None:
        if step == slow_step:
            met.append(step)
            await asyncio.sleep(SLOW_S)

    drives.attend(attend, holder(drives))
    for _ in range(2):
        change()
        copy_changes()

    assert [len(copies) for copies in files(drives).values()] == [3, 4]
    assert met == [slow_step]


def test_changes_are_copied_while_a_lost_copy_is_made_up_for_on_a_slow_drive(
    database: str, drives: MemoryStorage
) -> None:
    begin()
    change()
    copy_changes()
    drives.lose(holder(drives))
    statements.changed("UPDATE journal_state SET tended = NULL")
    before, copied_meanwhile = set(files(drives)), list[bool]()

    async def attend(step: str, name: FileName) -> None:
        if step != "open" or copied_meanwhile:
            return
        copied_meanwhile.append(False)
        with psycopg.connect(database) as client:
            client.execute("INSERT INTO change (kind) VALUES ('meanwhile')")
        for _ in range(300):
            await asyncio.sleep(0.1)
            if set(files(drives)) - before:
                copied_meanwhile[0] = True
                return

    drives.attend(attend)
    copy_changes()

    assert copied_meanwhile == [True]
