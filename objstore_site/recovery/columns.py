"""Merges a row that both histories changed, given what this database's changes replaced."""

from __future__ import annotations

import json
from typing import Any

from psycopg.types.json import Jsonb

from objstore_core.base import conflict_rules
from objstore_site.recovery.staging import Staged
from storage_nodes.journal import schema

# Lists and mappings in which each item is a right of its own. `column_digest` keeps them whole.
_ITEMIZED = ("attached_policies", "inline_policies", "client_ids")
# Columns that make sense only together.
_GROUPS = {
    "iam_policy": {"versions", "default_version", "last_version"},
    "console_account": {"oidc_issuer", "oidc_subject"},
    "identity_account": {"groups", "group_ids", "claimed_policies", "claims", "as_of"},
}
_INCIDENTAL = {"revision", "changed", "last_login", "last_step", "rotated", "rewrapped_version"}

_ROWS = """
SELECT {key}, to_jsonb(t), to_jsonb(o), base.digests, {ours}, {theirs}
  FROM later.{table} t JOIN {table} o ON {own_key} = {key}
  JOIN base ON base.tbl = '{table}' AND base.key = {key} WHERE {touched}
"""
_KEEP = """
UPDATE later.{table} t SET ({columns}) = (
    SELECT {columns} FROM jsonb_populate_record(t, %s || (
        SELECT coalesce(jsonb_object_agg(key, value), '{{}}') FROM jsonb_each(to_jsonb(o))
         WHERE key = ANY (%s::text[]))))
  FROM {table} o WHERE {own_key} = {key} AND {key} = %s
"""


def digests_of(row: str) -> str:
    """SQL for a digest of each column of a row that is given as JSON."""
    return f"(SELECT jsonb_object_agg(key, column_digest(key, value)) FROM jsonb_each({row}))"


def combine(stage: Staged, table: str, touched: str) -> list[dict[str, Any]]:
    """Add this database's changes to the journal's rows. Returns those that lose a change."""
    return [row for row, _ in combine_rows(stage, table, touched)]


def combine_rows(stage: Staged, table: str, touched: str) -> list[tuple[dict[str, Any], set[str]]]:
    """As `combine`, and each row comes with the columns in which it loses a change."""
    names = {"table": table, "key": stage.key(table), "own_key": stage.key(table, "o")}
    listed = (one.name for one in schema.columns(stage.connection, table) if not one.is_key)
    keep = _KEEP.format(columns=", ".join(f'"{name}"' for name in listed), **names)
    digests = {"ours": digests_of("to_jsonb(o)"), "theirs": digests_of("to_jsonb(t)")}
    query = _ROWS.format(touched=touched, **digests, **names)
    conflicts = []
    for key, row, own, base, ours, theirs in stage.run(query):
        kept = {name for name in ours if ours[name] != base.get(name)}
        if kept & _GROUPS.get(table, set()):
            kept |= _GROUPS[table]
        items, lost = {}, set()
        for name in kept - _INCIDENTAL:
            sides = base.get(name), ours[name], theirs[name]
            if name in _ITEMIZED and name in base:
                items[name], is_lost = _combine_items(*sides)
            else:
                is_lost = theirs[name] not in sides[:2]
            if is_lost:
                lost.add(name)
        if lost - items.keys():
            # Only where both sides changed a column does the loser's denial count.
            contested = lost | _GROUPS.get(table, set())
            loser = own | {name: row[name] for name in contested - items.keys()}
            items |= conflict_rules.restricted_columns(table, own, loser)
        stage.run(keep, Jsonb(items), list(kept - items.keys()), Jsonb(key))
        if lost:
            conflicts.append((row, lost))
    return conflicts


def keep_denials(stage: Staged, table: str, loser: dict[str, Any]) -> None:
    """For a row whose common ancestor is unknown, and which otherwise stays as it is here."""
    theirs = f"jsonb_populate_record(NULL::{table}, %s) t"
    same = f"{stage.key(table, 'o')} = {stage.key(table)}"
    [(own,)] = stage.run(f"SELECT to_jsonb(o) FROM {table} o, {theirs} WHERE {same}", Jsonb(loser))
    if loser.get("attached_policies"):
        policies = [row for (row,) in stage.run("SELECT to_jsonb(p) FROM later.iam_policy p")]
        loser = conflict_rules.with_attached_denials(own, loser, policies)
    if changes := conflict_rules.restricted_columns(table, own, loser):
        listed = ", ".join(f"{name} = t.{name}" for name in changes)
        stage.run(f"UPDATE {table} o SET {listed} FROM {theirs} WHERE {same}", Jsonb(own | changes))


def _combine_items(base: Any, ours: Any, theirs: Any) -> tuple[Any, bool]:
    """A removal on either side stands. Also returns whether an edit is lost, but for denials."""
    removed = {name for name in base if name not in ours or name not in theirs}
    names = [name for name in dict.fromkeys([*ours, *theirs]) if name not in removed]
    if isinstance(ours, list):
        return names, False
    edited = {name: value for name, value in ours.items() if value != base.get(name)}
    merged = {name: (theirs | edited)[name] for name in names}
    is_lost = any(theirs[name] not in (base.get(name), merged.get(name)) for name in theirs)
    is_lost |= not edited.keys().isdisjoint(removed)
    for name, loser in (ours | theirs).items():
        if loser not in (base.get(name), merged.get(name)):
            texts = merged.get(name, "{}"), loser, base.get(name, "{}")
            if policy := conflict_rules.with_denials(*map(json.loads, texts)):
                merged[name] = json.dumps(policy)
    return merged, is_lost
