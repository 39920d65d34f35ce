"""The copy of a large snapshot may take longer than a job's time slice."""

import asyncio

from objstore_core.django_helpers import statements
from tests.support.journals import begin, change, files, settle
from tests.support.work import Claim
from workers.handlers.journaling import journal


def test_a_time_slice_cannot_end_during_a_copy(drives, monkeypatch):
    begin()
    [holder, *_] = [n for n, store in drives.everything.items() if store.shards]
    drives.lose(holder)
    statements.changed("UPDATE journal_state SET tended = NULL")
    monkeypatch.setattr(journal, "COPY_EVERY_S", 0.01)
    opened, during = [], []

    async def lasts_four_steps(step, name):
        if step == "open" and name.kind == "snap":
            opened.append(name)
            while len(during) < 4:  # noqa: ASYNC110
                await asyncio.sleep(0.01)

    drives.attend(lasts_four_steps)
    for step in journal.journal("", None, Claim()):
        if opened and len(during) < 4:
            during.append(step.cursor)
            change()
            settle()

    # The runner ends a slice only at a step that has a cursor.
    assert during == [None] * 4
    assert [len(copies) for copies in files(drives, "snap").values()] == [4]
