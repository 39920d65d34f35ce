"""Decoded versions, reused while look-ups return the same row.

Every request still fetches the whole row, and an entry is used only if all columns are equal. It
therefore needs no invalidation, and depends on no revision.
"""

from __future__ import annotations

from collections import OrderedDict

from objects.metadata.found import VersionView
from objstore_core.base.db.pools import Row

MAX_VERSIONS = 4096
# Of all rows together. Decoded and rendered, a row takes several times its length.
MAX_TEXT_LENGTH = 2 << 20


class VersionCache:
    """The oldest entry is evicted first."""

    __slots__ = ("_entries", "_text_length")

    def __init__(self) -> None:
        # By the id's number, which is cheaper to hash and compare than a UUID.
        self._entries: OrderedDict[int, tuple[Row, VersionView]] = OrderedDict()
        self._text_length = 0

    def decode(self, row: Row) -> VersionView:
        """The view of a version's columns. Requests share it, and must not change it."""
        number, columns, entries = row[0].int, row[1:], self._entries
        if (cached := entries.get(number)) is not None:
            if cached[0] == columns:
                return cached[1]
            self._text_length -= entries.pop(number)[1].text_length
        version = VersionView(row)
        entries[number] = columns, version
        self._text_length += version.text_length
        while len(entries) > MAX_VERSIONS or self._text_length > MAX_TEXT_LENGTH:
            _, (_, evicted) = entries.popitem(last=False)
            self._text_length -= evicted.text_length
        return version
