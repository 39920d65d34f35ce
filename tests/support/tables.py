"""The rows of a database that a rebuild is to bring back, to be compared."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

import psycopg

from storage_nodes.journal.registry import BY_NAME

# What is observed, estimated or made up anew; everything else comes back as it was.
NOT_COMPARED = {name: set(table.ignore) for name, table in BY_NAME.items()} | {
    "drive": {*BY_NAME["drive"].ignore, "state", "path"},
    "extent": {"id"},
    "usage": {"folded_at"},
}
# Every recovery adds a history of its own, and a reading of the clock if there was none.
TABLES = (*(name for name in BY_NAME if name not in ("database_history", "clock_state")), "usage")


def rows(url: str, tables: Iterable[str] = TABLES) -> dict[str, list[dict[str, Any]]]:
    """Every row that is to come back, in one order."""
    found: dict[str, list[dict[str, Any]]] = {}
    with psycopg.connect(url) as opened:
        for table in tables:
            listed = [row[0] for row in opened.execute(f"SELECT to_jsonb(t) FROM {table} t")]
            for row in listed:
                for column in NOT_COMPARED.get(table, ()):
                    row.pop(column)
                if table == "store_instance":
                    row["drives"] = _without_runs(row["drives"])
            if table == "usage":
                listed = [row for row in listed if row["versions"]]
            found[table] = sorted(listed, key=lambda row: json.dumps(row, sort_keys=True))
    return found


def _without_runs(recorded):
    """Each start records the drives' fingerprints again, under the id of its run."""
    if not isinstance(recorded, dict):
        return recorded
    return {key: _without_runs(one) for key, one in recorded.items() if not key.startswith("run ")}
