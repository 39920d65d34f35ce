"""The record of which drives hold the journal files that a rebuild needs.

Writers add the drives of each new file, and each listing of the drives replaces what was recorded
before it began. Files on the same drives share a row, so the table stays small.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from django.db import transaction

from objstore_core.django_helpers import statements

_ADD = """
INSERT INTO journal_placement AS known (kind, drives, last_number) VALUES (%s, %s::integer[], %s)
ON CONFLICT (kind, drives) DO UPDATE SET
    last_number = greatest(known.last_number, excluded.last_number), recorded = excluded.recorded
"""
_NEEDED = """
SELECT p.kind, p.drives FROM journal_placement p, journal_state s WHERE p.last_number >= s.snapshot
"""


class Placement(NamedTuple):
    """Files of this kind (`snap` or `jrn`) are on these drives. No drives: a file is missing."""

    kind: str
    drives: frozenset[int]


def add(kind: str, drives: Collection[int], number: int) -> None:
    """Record that the file with this number is durable on these drives."""
    statements.changed(_ADD, kind, sorted(drives), number)


def mark() -> int:
    """Take this before listing the drives, and pass it to `replace`."""
    return int(statements.one("SELECT nextval('journal_placement_recorded_seq')"))


@transaction.atomic
def replace(before: int, found: Mapping[Placement, int]) -> None:
    """Replace what was recorded before the mark. `found` has each placement's last file number."""
    # Two listings at once would lock the same rows in different orders.
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore journal placement'))")
    statements.changed("DELETE FROM journal_placement WHERE recorded < %s", before)
    for placement, number in found.items():
        add(placement.kind, placement.drives, number)


def needed() -> list[Placement] | None:
    """Where the newest snapshot and the files after it are; None if no snapshot is recorded."""
    found = [Placement(kind, frozenset(drives)) for kind, drives in statements.rows(_NEEDED)]
    return found if any(one.kind == "snap" or not one.drives for one in found) else None
