"""Reading a folder across the pages of its listing, and sorting it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from objstore_api.rest.configuration import Json
from objstore_api.rest.in_process import Api
from objstore_api.rest.pagination import MAX_LIMIT, decode_cursor, encode_cursor
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument

COLUMNS = {"name": "Name", "size": "Size", "modified": "Modified"}
MAX_SORTED_ENTRIES = 50_000
MAX_SORT_S = 10

# The sorted value as text, and the key, which breaks ties. A folder's value is empty.
Position = tuple[str, str]

_VALUES: dict[str, Callable[[Json], str]] = {
    "name": lambda row: row["key"],
    "size": lambda row: f"{row['size']:020}",
    "modified": lambda row: row["last_modified"],
}


def pages(api: Api, path: str, **query: Any) -> Iterator[Json]:
    """The pages of a REST listing, fetched as they are needed."""
    cursor = ""
    while cursor is not None:
        listed = api.get(path, cursor=cursor, limit=MAX_LIMIT, **query)
        yield listed
        cursor = listed["next_cursor"]


def objects_below(api: Api, bucket: str, prefix: str) -> Iterator[Json]:
    """The current objects of a folder and its subfolders, by key."""
    for listed in pages(api, f"buckets/{bucket}/objects", prefix=prefix):
        yield from listed["results"]


def find_object(api: Api, bucket: str, key: str) -> Json | None:
    """A key's row in the listing. Unlike HEAD, this needs no SSE-C key and no right to read."""
    rows = api.get(f"buckets/{bucket}/objects", prefix=key, delimiter="/", limit=1)["results"]
    return rows[0] if rows and rows[0]["key"] == key else None


def sorted_page(listing: Iterator[Json], order: str, cursor: str, limit: int) -> Json | None:
    """One page of the whole listing in `order`, folders first; None if it is too long to sort.

    `order` is one of `COLUMNS`, with a leading `-` for descending order.
    """
    column, descending = order.removeprefix("-"), order.startswith("-")
    if column not in COLUMNS:
        raise InvalidArgument(f"Sort by one of {', '.join(COLUMNS)}.")
    folders: list[Position] = []
    rows: dict[Position, Json] = {}
    deadline = clock.monotonic() + MAX_SORT_S
    for listed in listing:
        folders += [("", prefix) for prefix in listed.get("prefixes", ())]
        rows |= {(_VALUES[column](row), row["key"]): row for row in listed["results"]}
        is_late = listed["next_cursor"] and clock.monotonic() > deadline
        if is_late or len(folders) + len(rows) > MAX_SORTED_ENTRIES:
            return None
    value, key = decode_cursor(cursor, 2)
    if value:
        rest = _sorted_after(list(rows), (value, key), descending)
    else:
        rest = _sorted_after(folders, ("", key) if key else None, order == "-name")
        rest += _sorted_after(list(rows), None, descending)
    return {
        "prefixes": [one[1] for one in rest[:limit] if one not in rows],
        "results": [rows[one] for one in rest[:limit] if one in rows],
        "next_cursor": encode_cursor(*rest[limit - 1]) if len(rest) > limit else None,
    }


def _sorted_after(
    positions: list[Position], last: Position | None, descending: bool
) -> list[Position]:
    if last is not None:
        positions = [one for one in positions if (one < last if descending else one > last)]
    return sorted(positions, reverse=descending)
