"""Listing versions by identity, and comparing two such listings key by key."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple
from uuid import UUID

from objstore_core.django_helpers import statements
from objstore_features.replication.errors import Refused

PAGE = 1000
MAX_FINDINGS = 1000
# A key's versions are held in memory, and a faulty server may list one key without end.
MAX_KEY_VERSIONS = 2_000_000
# With this rank, a page starts after all versions of its key.
AFTER_KEY = 0

_PAGE = """
    SELECT key, coalesce(source_id, id)::text, is_marker, size, etag, tags::text, rank, id::text,
           replication, encryption IS NOT NULL, lock_hold,
           CASE WHEN lock_until > now() THEN extract(epoch FROM lock_until)::bigint ELSE 0 END,
           format('%%s/%%s/%%s', extract(epoch FROM amended_at),
                  extract(epoch FROM hold_changed_at),
                  CASE WHEN lock_until > now() THEN lock_mode END)
      FROM version WHERE same(bucket_id, %(bucket)s) AND key >= %(key)s
       AND (key > %(key)s OR rank > %(rank)s)
     ORDER BY key, rank LIMIT %(limit)s
"""


class Entry(NamedTuple):
    """One version. `tags` is PostgreSQL's normalized JSON text."""

    key: str
    identity: str
    is_marker: bool
    size: int
    etag: str
    tags: str = "{}"
    rank: int = 0
    id: str = ""
    status: str | None = None
    is_encrypted: bool = False
    legal_hold: bool = False
    retained_until_s: int = 0
    # Differs if the tags, ACL, legal hold or lock mode do. Earlier releases refuse this field, so
    # it is sent only on request.
    amendments: str = ""


@dataclass
class Report:
    """How many versions were compared, how many have each problem, and the first findings."""

    compared: int = 0
    problems: dict[str, int] = field(default_factory=dict)
    findings: list[dict[str, str]] = field(default_factory=list)

    def add(self, problem: str, **details: str) -> None:
        self.problems[problem] = self.problems.get(problem, 0) + 1
        if len(self.findings) < MAX_FINDINGS:
            shown = {name: text.replace("\0", "\\0") for name, text in details.items()}
            self.findings.append({"problem": problem, **shown})


def page(bucket_id: UUID, key: str, rank: int) -> list[Entry]:
    """The versions after a position, by key and newest first."""
    return [
        Entry(*row)
        for row in statements.rows(_PAGE, bucket=bucket_id, key=key, rank=rank, limit=PAGE)
    ]


def entries(bucket_id: UUID, after: str) -> Iterator[Entry]:
    rows = page(bucket_id, after, AFTER_KEY)
    while rows:
        yield from rows
        rows = page(bucket_id, rows[-1].key, rows[-1].rank)


def by_key(left: Iterable[Any], right: Iterable[Any]) -> Iterator[tuple[str, list[Any], list[Any]]]:
    """Merge two listings that are sorted by `key`."""
    merged = heapq.merge(
        ((0, one) for one in left), ((1, one) for one in right), key=lambda pair: pair[1].key
    )
    for key, pairs in groupby(merged, key=lambda pair: pair[1].key):
        sides: tuple[list[Any], list[Any]] = ([], [])
        for side, one in pairs:
            sides[side].append(one)
            if len(sides[side]) > MAX_KEY_VERSIONS:
                raise Refused(f"The key {key!r} has more than {MAX_KEY_VERSIONS:,} versions.")
        yield key, *sides
