"""Search filters and the SQL they stand for. Users' values are only ever parameters."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from psycopg.types.json import Jsonb

from objects.engine.paging import after_prefix
from objects.maintenance.indexes import FILE_NAME, MEDIA_TYPE, SEARCHABLE


@dataclass(frozen=True, kw_only=True, slots=True)
class Query:
    """All filters must hold. Bounds are inclusive; `name` and `contains` ignore ASCII case."""

    prefix: str = ""
    # The start of the key's last component.
    name: str = ""
    contains: str = ""
    # Text within the last component, whatever its case and however its accents are encoded.
    name_contains: str = ""
    min_size: int | None = None
    max_size: int | None = None
    modified_after: datetime | None = None
    modified_before: datetime | None = None
    # `image/png` or `image/*`.
    content_type: str = ""
    # A value of None matches any value. Metadata is in its stored form, as in `Draft`.
    tags: Mapping[str, str | None] = field(default_factory=dict)
    metadata: Mapping[str, str | None] = field(default_factory=dict)


class Filter(NamedTuple):
    """A condition on `version`, and the index that serves it.

    `order` is the column after `bucket_id` in a B-tree; without it, the index spans all buckets.
    """

    sql: str
    values: tuple[object, ...]
    index_name: str = ""
    order: str = ""


def filters(query: Query) -> Iterator[Filter]:
    """The query's conditions except for the prefix, the usually most selective first."""
    if query.name:
        yield _starts_with(FILE_NAME, query.name, "version_search_name")
    for column, pairs in (("metadata", query.metadata), ("tags", query.tags)):
        if exact := {name: value for name, value in pairs.items() if value is not None}:
            sql = f"{column} <> '{{}}' AND {column} @> %s"
            yield Filter(sql, (Jsonb(exact),), f"version_{column}")
        if len(exact) < len(pairs):
            yield Filter(f"{column} ?& %s", (list(pairs),))
    if query.modified_after or query.modified_before:
        sql = f"{SEARCHABLE} AND last_modified BETWEEN %s::timestamptz AND %s::timestamptz"
        times = (query.modified_after or "-infinity", query.modified_before or "infinity")
        yield Filter(sql, times, "version_search_date", "last_modified")
    if query.min_size is not None or query.max_size is not None:
        sizes = (query.min_size or 0, 2**63 - 1 if query.max_size is None else query.max_size)
        yield Filter(
            f"{SEARCHABLE} AND size BETWEEN %s AND %s", sizes, "version_search_size", "size"
        )
    kind = _lower(query.content_type).partition(";")[0].strip()
    family, _, subtype = kind.partition("/")
    if subtype not in ("", "*"):
        sql = f"{SEARCHABLE} AND {MEDIA_TYPE} BETWEEN %s AND %s"
        yield Filter(sql, (kind, kind), "version_search_type", MEDIA_TYPE)
    elif family not in ("", "*"):
        yield _starts_with(MEDIA_TYPE, f"{family}/", "version_search_type")
    if query.contains:
        yield Filter("strpos(lower(key), %s) > 0", (_lower(query.contains),))
    if query.name_contains:
        yield Filter("key ~ %s", (_name_pattern(query.name_contains),))


def _name_pattern(text: str) -> str:
    """Spells out the cases, because the C collation folds only ASCII. macOS writes names in NFD."""
    spellings = {text, unicodedata.normalize("NFC", text), unicodedata.normalize("NFD", text)}
    alternatives = "|".join("".join(map(_any_case, one)) for one in sorted(spellings))
    return f"(?:{alternatives})[^/]*$"


def _any_case(character: str) -> str:
    cases = {one for one in (character, character.lower(), character.upper()) if len(one) == 1}
    return f"[{''.join(sorted(cases))}]" if len(cases) > 1 else re.escape(character)


def _starts_with(expression: str, text: str, index: str) -> Filter:
    sql = f"{SEARCHABLE} AND {expression} >= %s AND {expression} < coalesce(%s, end_of_keys())"
    return Filter(sql, (_lower(text), after_prefix(_lower(text))), index, expression)


def _lower(text: str) -> str:
    """ASCII only, like PostgreSQL's `lower` in the C collation."""
    return text.encode().lower().decode()
