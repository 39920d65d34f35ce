"""The entries that a member's copy of the database adds to its former journal.

They may overlap an original file that was only on absent drives (docs/formats/journal.md).
"""

from __future__ import annotations

import heapq
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from storage_nodes.journal.format import Entry, Place

_OMITTED, _DISPLACED = "omitted", "displaced"

Change = dict[str, Any]


def omitted(change: Change) -> str:
    """The payload that stands for a change which is left out."""
    return json.dumps(dict.fromkeys(change) | {"kind": _OMITTED, "at": change["at"], "body": {}})


def displaced(change: Change, key: str) -> str:
    """The payload of a change to a version that is kept under another key."""
    for fields in (change["body"], change["body"].get("set", {})):
        fields.pop("acl", None)  # the client may have meant to end access to it
    return json.dumps(change | {"key": key, _DISPLACED: True})


def combined(
    original: Iterable[Entry], continued: Iterable[Entry], after: Place
) -> Iterator[Entry]:
    """Each change once, in order. The first continuation that has a change decides on it."""
    first: dict[int, Entry] = {}
    for entry in continued:
        first.setdefault(entry.id, entry)
    added, keys = [], {}
    for entry in first.values():
        change = _read(entry)
        if change.get(_DISPLACED):
            keys[change["body"]["id"]] = change["key"]
        if change["kind"] != _OMITTED and _place(entry) > after:
            added.append(entry)
    others = (_following(entry, keys) for entry in original if entry.id not in first)
    return heapq.merge(others, sorted(added, key=_place), key=_place)


def are_foreign(
    continued: Sequence[Entry], original: Iterable[Entry], ranges: Sequence[tuple[Place, Place]]
) -> bool:
    """Whether they come from different databases. `original` has all changes in the `ranges`."""
    wanted = {entry.id for entry in continued}
    times = {entry.id: _read(entry)["at"] for entry in original if entry.id in wanted}
    for entry in continued:
        if entry.id not in times and any(low < _place(entry) <= high for low, high in ranges):
            return True
        at = _read(entry)["at"]
        if times.setdefault(entry.id, at) != at:
            return True
    return False


def _following(entry: Entry, keys: Mapping[str, str]) -> Entry:
    """A change that the copy lacked follows its version to the new key."""
    change = _read(entry) if keys else {}
    if change.get("kind") in ("amend", "move", "delete") and change["body"]["id"] in keys:
        payload = displaced(json.loads(entry.payload), keys[change["body"]["id"]])
        return entry._replace(payload=payload.encode())
    return entry


def _read(entry: Entry) -> Change:
    """A policy may hold a number that is too long for `int`."""
    change: Change = json.loads(entry.payload, parse_int=str)
    return change


def _place(entry: Entry) -> Place:
    return Place(entry.xid, entry.id)
