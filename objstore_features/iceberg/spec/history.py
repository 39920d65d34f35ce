"""The logs of tables and views. Engines answer a query for a past time from them."""

from __future__ import annotations

from collections.abc import Container

from objstore_core.base import clock
from objstore_features.iceberg.spec.shapes import Json

# Java refuses to load a table whose times go back by more than this.
TOLERANCE_MS = 60_000
LOGS = ("snapshot-log", "metadata-log")


def now_ms() -> int:
    """The server's time, as Iceberg writes it."""
    return int(clock.timestamp() * 1000)


def after_last_gap(log: list[Json], id_name: str, existing: Container[int]) -> list[Json]:
    """An entry before a removed one would seem to have been current in that one's time too."""
    gaps = [place for place, entry in enumerate(log, 1) if entry[id_name] not in existing]
    return log[max(gaps, default=0) :]


def order_times(table: Json, tolerance_ms: int = 0) -> None:
    """Raise each time that is before that of an earlier change by more than the tolerance."""
    newest = 0
    for name in LOGS:
        latest = 0
        for entry in table.get(name) or ():
            if entry["timestamp-ms"] < latest - tolerance_ms:
                entry["timestamp-ms"] = latest
            latest = max(latest, entry["timestamp-ms"])
        newest = max(newest, latest)
    if table["last-updated-ms"] < newest - tolerance_ms:
        table["last-updated-ms"] = newest
