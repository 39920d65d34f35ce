"""Changes of identities that a directory acknowledged, and that its successor started without.

Whichever cell has them hands them in before its copy is replaced. Where both changed a row, the
successor's stays, except that what either side deleted, switched off or denied remains so.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from django.db import IntegrityError, transaction

from buckets.models import NamespaceEntry
from objstore_core.base import conflict_rules
from objstore_core.django_helpers import statements
from objstore_features.namespace import notices
from objstore_features.namespace.directory import names, tables, terms
from objstore_features.namespace.directory.tables import Row, Table
from objstore_features.namespace.models import CellStatus, LogEntry, SyncState
from objstore_features.namespace.transport.calls import operation

# Cells are added and removed only with the directory that is in office.
_TABLES = [one for one in tables.IDENTITIES if not one.name.startswith("namespace_")]
_POLICIES = Table("iam_policy")


class Change(NamedTuple):
    table: str
    key: str
    # None if it was deleted.
    row: Row | None
    is_insert: bool
    # False if the two copies merely differ, which may be the successor's doing.
    is_logged: bool


def logged_after(position: int) -> list[Change]:
    entries = LogEntry.objects.filter(position__gt=position)
    changes = []
    for table in _TABLES:
        own = list(entries.filter(table_name=table.name).values_list("row_key", "is_insert"))
        keys, inserted = dict(own), {key for key, is_insert in own if is_insert}
        rows = _by_key(table, tables.read(table, keys)) if keys else {}
        changes += [Change(table.name, key, rows.get(key), key in inserted, True) for key in keys]
    return changes


def missing_from(answer: dict[str, Any]) -> tuple[list[Change], bool]:
    """What the directory's whole copy lacks of this one, and whether it directly succeeds it."""
    state, base = SyncState.objects.get(), answer.get("base")
    term = terms.term_of(state.origin)
    if not base or not 0 < term < terms.term_of(answer["origin"]):
        return [], False
    is_successor = base["term"] == term
    agreed = base["position"] if is_successor else _reached_by_all(term)
    agreed = agreed if state.forked_at is None else min(agreed, state.forked_at)
    if state.position <= agreed:
        return [], False
    if is_successor and not LogEntry.objects.filter(position=agreed + 1).exists():
        return _differences(answer["identities"]), True
    return logged_after(agreed), is_successor


@operation
def take_unsent(cell: str, changes: list[list[Any]], is_successor: bool) -> None:
    """At the directory. Without `is_successor`, it cannot tell which rows changed on its side."""
    names.require_directory()
    apply(cell, [Change(*one) for one in changes], is_successor=is_successor)


@transaction.atomic
def apply(cell: str, changes: list[Change], *, is_successor: bool) -> None:
    is_known = is_successor and not tables.lock_state().pruned
    own = set(LogEntry.objects.values_list("table_name", "row_key"))
    statements.changed("SET CONSTRAINTS ALL IMMEDIATE")
    order = {table.name: number for number, table in enumerate(_TABLES)}
    known = [one for one in changes if one.table in order]
    sent = {one.key: one.row for one in known if one.table == _POLICIES.name and one.row}
    policies = list((_by_key(_POLICIES, tables.read(_POLICIES)) | sent).values())
    for change in sorted(known, key=lambda one: order[one.table] * (1 if one.row else -1)):
        is_contested = not is_known or (change.table, change.key) in own
        if change.is_logged or not is_contested:
            _take_one(cell, _TABLES[order[change.table]], change, is_contested, policies)


def _take_one(
    cell: str, table: Table, change: Change, is_contested: bool, policies: list[Row]
) -> None:
    present = next(iter(tables.read(table, [change.key])), None)
    if present == change.row or (present is None and (is_contested or not change.is_insert)):
        return
    if change.row is None:
        has_buckets = table.name == "tenant" and NamespaceEntry.objects.filter(tenant_id=change.key)
        if not has_buckets and _attempt({}, {table.name: [change.key]}):
            return
    wanted = change.row if change.row and not is_contested else present
    assert wanted is not None
    wanted = wanted | conflict_rules.switched_off(table.name, change.row, present or wanted)
    if change.row and is_contested:
        loser = conflict_rules.with_attached_denials(wanted, change.row, policies)
        wanted = conflict_rules.with_common_attachments(wanted, change.row, policies)
        wanted |= conflict_rules.restricted_columns(table.name, wanted, loser)
    is_written = wanted == present or _attempt({table.name: [wanted]}, {})
    has_dropped = is_contested and _attached(wanted) != _attached(present)
    if (not is_written or wanted != change.row or has_dropped) and table.name != "iam_session":
        name = wanted.get("name") or wanted.get("username") or change.key
        notices.add(
            notices.Kind.CONFLICT,
            cell,
            f"The {table.name.replace('_', ' ')} {name} was changed while the directory moved, and"
            f" the change that {cell} had could not be applied whole. Review it.",
        )


def _attached(row: Row | None) -> object:
    return row and row.get("attached_policies")


def _attempt(rows: dict[str, list[Row]], gone: dict[str, list[str]]) -> bool:
    try:
        with transaction.atomic():
            tables.change(rows, gone)
    except IntegrityError:
        return False
    return True


def _differences(identities: dict[str, list[Row]]) -> list[Change]:
    changes = []
    for table in _TABLES:
        if table.name in identities and table.name != "iam_session":
            own, theirs = _by_key(table, tables.read(table)), _by_key(table, identities[table.name])
            changes += [
                Change(table.name, key, own.get(key), key not in theirs, False)
                for key in own.keys() | theirs.keys()
                if own.get(key) != theirs.get(key)
            ]
    return changes


def _reached_by_all(term: int) -> int:
    copies = CellStatus.objects.values_list("report__copy", flat=True)
    reached = [one["position"] for one in copies if one and terms.term_of(one["origin"]) == term]
    return min(reached, default=0)


def _by_key(table: Table, rows: list[Row]) -> dict[str, Row]:
    return {str(row[table.key]): row for row in rows}
