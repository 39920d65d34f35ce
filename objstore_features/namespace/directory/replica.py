"""Keeps this cell's copy of the directory up to date."""

from __future__ import annotations

from typing import Any

import orjson
from django.db import transaction
from django.db.models import F
from django.db.models.functions import Now

from objstore_core.base.errors import OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.tenants.models import Tenant
from objstore_features.namespace import locks, membership
from objstore_features.namespace.directory import feed, marks, tables, terms, unsent
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import CellStatus, LogEntry, Namespace, SyncState
from objstore_features.namespace.transport import calls

LOCK = "directory copy"
_FULL_TIMEOUT_S = 120.0
_STATUSES = """
INSERT INTO namespace_cell_status (name, seen, report)
SELECT one ->> 0, now() - make_interval(secs => (one ->> 1)::float8), (one ->> 2)::jsonb
FROM jsonb_array_elements(%s::jsonb) one
ON CONFLICT (name) DO UPDATE SET seen = excluded.seen, report = excluded.report
"""


def pull(report: dict[str, Any] | None = None) -> list[str] | None:
    """Apply the directory's new changes. Returns the bucket names among them, or None for all."""
    with locks.held(LOCK):
        here, state = membership.require(), SyncState.objects.get()
        if here.is_directory:
            return []
        if report is not None:
            report["directory_marks"] = marks.last_seen(here.directory).get(here.directory, [])
        answer = _ask(here, "" if state.is_rejoining else state.origin, state.position, report)
        changes, is_successor = unsent.missing_from(answer)
        if changes:
            handed = {"changes": list(map(list, changes)), "is_successor": is_successor}
            calls.call_directory(
                here, unsent.take_unsent, _FULL_TIMEOUT_S, cell=here.cell, **handed
            )
            answer = _ask(here, "", 0, None)
        if "identities" in answer:
            replace_identities(here, answer["identities"])
            replace_names(here, here.directory)
        with transaction.atomic():
            _require_unchanged(here)
            tables.apply(answer.get("rows", {}), answer.get("gone", {}))
            SyncState.objects.update(
                origin=answer["origin"], position=answer["position"], synced=Now(), forked_at=None
            )
            if "identities" in answer:
                LogEntry.objects.all().delete()
        if "statuses" in answer:
            statements.changed(_STATUSES, orjson.dumps(answer["statuses"]).decode())
            CellStatus.objects.exclude(name__in=[one[0] for one in answer["statuses"]]).delete()
            marks.compare(marks.last_seen(here.cell).get(here.cell, ()))
    if "identities" in answer:
        return None
    names = tables.NAMES.name
    return [*(row["name"] for row in answer["rows"].get(names, ())), *answer["gone"].get(names, ())]


@transaction.atomic
def replace_identities(here: Membership | None, identities: dict[str, list[tables.Row]]) -> None:
    """Write only what differs. `here` is None while the cell is joining."""
    if here is not None:
        _require_unchanged(here)
    rows, gone = {}, {}
    for table in tables.IDENTITIES:
        if (wanted := identities.get(table.name)) is not None:
            present = tables.read(table)
            rows[table.name], gone[table.name] = tables.difference(table, present, wanted)
    tables.apply(rows, gone)
    if any(rows.values()) or any(gone.values()):
        # Cached callers depend on policies and groups, whose changes leave their own rows alone.
        Tenant.objects.update(name=F("name"))
    # An interrupted comparison must start again, since parts of the copy are newer than this.
    SyncState.objects.update(origin="")


def replace_names(here: Membership, source: str) -> None:
    """A page at a time. What changes meanwhile is in the log, and is applied afterwards."""
    after = ""
    while True:
        wanted = calls.call(here, source, feed.read_names.__name__, after=after)
        last = wanted[-1]["name"] if len(wanted) == feed.NAMES_PER_PAGE else None
        with transaction.atomic():
            _require_unchanged(here)
            bounds = "name > %s AND name <= coalesce(%s, '~')"
            present = tables.select(tables.NAMES, bounds, after, last)
            rows, gone = tables.difference(tables.NAMES, present, wanted)
            tables.apply({tables.NAMES.name: rows}, {tables.NAMES.name: gone})
        if last is None:
            return
        after = last


def _ask(here: Membership, origin: str, position: int, report: dict[str, Any] | None) -> Any:
    answer = calls.call(
        here,
        here.directory,
        feed.pull_changes.__name__,
        timeout_s=_FULL_TIMEOUT_S,
        cell=here.cell,
        origin=origin,
        position=position,
        report=report,
        **terms.describe(here),
    )
    if "origin" not in answer:
        terms.adopt(answer["term"], answer["directory"])
        raise OperationAborted(f"The cell {here.directory} does not hold the directory.")
    return answer


def _require_unchanged(here: Membership) -> None:
    tables.lock_state()
    if not Namespace.objects.filter(term=here.term, directory=here.directory).exists():
        raise OperationAborted("The directory has moved meanwhile.")
