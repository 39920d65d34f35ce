"""Tables that are kept by day: a partition is made before its day comes, and dropped long after.

Here: which tables, and the upkeep of one. Not here: when (the `partitions` family, and
`manage.py prepare_store` before the first day's first row), the SQL (`sql/partitions.sql`).
"""

from __future__ import annotations

from django.db import transaction

from objstore_core.django_helpers import statements

BY_DAY = ("change", "usage_delta", "job_done")
DAYS_AHEAD = 3
# Attaching a partition must never hold up a commit: it gives way, and is tried again later.
_LOCK_TIMEOUT = "SET LOCAL lock_timeout = '200ms'"


def prepare(table: str) -> None:
    """Today and the coming days have partitions; not today, once rows of it lie in the DEFAULT."""
    _do("SELECT partition_ahead(%(table)s, %(days)s)", table=table, days=DAYS_AHEAD)


def drop(table: str, keep_days: int, *, only_empty: bool = False) -> None:
    """Days long past go."""
    _do(
        "SELECT partition_drop(%(table)s, %(days)s, %(only_empty)s)",
        table=table,
        days=keep_days,
        only_empty=only_empty,
    )


def _do(statement: str, **named: object) -> None:
    with transaction.atomic():
        statements.changed(_LOCK_TIMEOUT)
        statements.rows(statement, **named)
