"""Scheduled families are queued when they have something to do, and now and then in any case."""

from __future__ import annotations

import pytest

from objstore_core.django_helpers import statements
from workers.runtime.beat import queue_due

pytestmark = pytest.mark.usefixtures("journaled")

AT_EVERY_TURN = {"journal", "seal", "usage"}


def test_a_family_with_nothing_to_do_is_not_queued() -> None:
    last_slots_were("10 s")

    assert not AT_EVERY_TURN & set(queue_due())


@pytest.mark.parametrize(
    ("name", "owes"),
    [
        (
            "seal",
            "INSERT INTO segment"
            " (id, storage_policy, layout, state, epoch, owner, lease_until, drives) VALUES"
            " (gen_random_uuid(), 'ec-6-3', 'replicated', 'open', 1, 'x', now(), '{1,2,3}')",
        ),
        ("usage", "INSERT INTO usage_delta VALUES (gen_random_uuid(), 1, 1, 1)"),
        ("journal", "UPDATE journal_state SET xid = '0'"),
        ("journal", "UPDATE journal_state SET origin = 'a backup of another server'"),
        ("journal", "UPDATE journal_state SET snapshot = NULL"),
        ("journal", "DELETE FROM journal_state"),
    ],
)
def test_a_family_with_something_to_do_is_queued_with_its_next_slot(name: str, owes: str) -> None:
    statements.changed("INSERT INTO change (kind) VALUES ('test')")
    last_slots_were("10 s")
    statements.changed(owes)

    assert AT_EVERY_TURN & set(queue_due()) == {name}


def test_a_family_with_nothing_to_do_is_queued_after_an_hour() -> None:
    last_slots_were("61 min")

    assert set(queue_due()) >= AT_EVERY_TURN


def last_slots_were(ago: str) -> None:
    queue_due()
    statements.changed("DELETE FROM job")
    statements.changed("UPDATE job_family SET last_slot = now() - %s::interval", ago)
