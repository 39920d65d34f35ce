"""What the directory gives a cell that asks for its changes."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import lru_cache
from typing import Any

from django.db import transaction
from django.db.models import Max
from django.db.models.functions import Now

from objstore_core.base.errors import AccessDenied, CellUnavailable
from objstore_core.django_helpers import statements
from objstore_core.jobs import trusted_clock
from objstore_features.namespace import membership
from objstore_features.namespace.directory import marks, tables, terms
from objstore_features.namespace.models import CellStatus, LogEntry, Namespace, SyncState
from objstore_features.namespace.transport.calls import operation

# A cell that is further behind, or longer, compares its whole copy instead. The failover of a
# cell changes the entries of all its buckets at once, and should stay below this.
MAX_CHANGES = 100_000
KEEP_LOG = timedelta(days=1)
NAMES_PER_PAGE = 5000

_reading = threading.Lock()


@operation
def pull_changes(
    cell: str, term: int, directory: str, origin: str, position: int, report: dict[str, Any] | None
) -> dict[str, Any]:
    """The rows that changed after a position, all in one snapshot; or else all identities."""
    here = terms.adopt(term, directory)
    if not here.is_directory:
        return terms.describe(here)
    if cell not in here.cells:
        raise AccessDenied(f"The cell {cell} has been removed from the namespace.")
    answer: dict[str, Any] = terms.describe(here)
    history = marks.own()["history"]
    if report is not None:
        marks.compare(report.pop("directory_marks", ()))
        SyncState.objects.exclude(checked=history).update(checked=history)
        record_report(cell, report)
        answer["statuses"] = _statuses()
    with _snapshot():
        if not Namespace.objects.filter(term=here.term, directory=here.cell).exists():
            return terms.describe(membership.require())
        state = SyncState.objects.get()
        if state.is_rejoining or state.checked != history:
            raise CellUnavailable("The directory is still comparing its copy with the others.")
        answer |= {
            "origin": statements.one("SELECT namespace_origin()"),
            "position": state.position,
        }
        oldest = max(state.pruned, state.position - MAX_CHANGES)
        if (origin, position) == (answer["origin"], state.position):
            return answer | {"rows": {}, "gone": {}}
        if origin == answer["origin"] and oldest <= position <= state.position:
            with _reading:
                return answer | _changes(origin, position, state.position)
        return answer | {"identities": _identities(), "base": state.base}


@operation
def read_identities() -> dict[str, list[tables.Row]]:
    """This cell's copy, for a cell that is being promoted."""
    membership.require()
    with _snapshot():
        return _identities()


@operation
def read_names(after: str) -> list[tables.Row]:
    return tables.select(
        tables.NAMES, "name > %s", after, suffix=f"ORDER BY name LIMIT {NAMES_PER_PAGE}"
    )


def record_report(cell: str, report: dict[str, Any]) -> None:
    stored = CellStatus.objects.filter(name=cell).values_list("report", flat=True).first()
    report = marks.carried_over(stored or {}, report)
    CellStatus.objects.update_or_create(name=cell, defaults={"seen": Now(), "report": report})


@transaction.atomic
def prune_log() -> None:
    old = LogEntry.objects.order_by("position")[:MAX_CHANGES].values("position")
    expired = LogEntry.objects.filter(position__in=old, at__lt=trusted_clock.now() - KEEP_LOG)
    if (last := expired.aggregate(last=Max("position"))["last"]) is not None:
        LogEntry.objects.filter(position__lte=last).delete()
        SyncState.objects.update(pruned=last)


@contextmanager
def _snapshot() -> Iterator[None]:
    with transaction.atomic():
        statements.changed("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        yield


def _identities() -> dict[str, list[tables.Row]]:
    return {table.name: tables.read(table) for table in tables.IDENTITIES}


@lru_cache(maxsize=4)
def _changes(origin: str, after: int, last: int) -> dict[str, Any]:
    """All cells ask for the same ones at once, so they are read only once."""
    changed: defaultdict[str, set[str]] = defaultdict(set)
    entries = LogEntry.objects.filter(position__gt=after, position__lte=last)
    for table_name, key in entries.values_list("table_name", "row_key"):
        changed[table_name].add(key)
    rows, gone = {}, {}
    for table in tables.ALL:
        if keys := changed.get(table.name):
            rows[table.name] = tables.read(table, keys)
            gone[table.name] = list(keys - {str(row[table.key]) for row in rows[table.name]})
    return {"rows": rows, "gone": gone}


def _statuses() -> list[tuple[Any, ...]]:
    """Ages instead of times, so that the cells' clocks do not matter."""
    return statements.rows(
        "SELECT name, extract(epoch FROM now() - seen)::float8, report::text"
        " FROM namespace_cell_status"
    )
