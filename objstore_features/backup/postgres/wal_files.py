"""Assembles the WAL files that recovery asks for from the archived ranges."""

from __future__ import annotations

import re

from objstore_core.base.errors import BackupDamaged
from objstore_features.backup import timelines
from objstore_features.backup.catalog import Entry, time_text
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.names import WalRange


class WalFiles:
    """The WAL of one backup, up to the first byte of which there is no intact copy.

    A killed archiver may leave a truncated file, whose range the next round archives again. Damage
    also does not matter to a recovery that stops before it, so it is reported and not raised.
    """

    def __init__(self, destination: Destination, entry: Entry) -> None:
        self._destination = destination
        self._entry = entry
        self._size = entry.manifest.segment_bytes
        self._by_segment: dict[int, list[tuple[WalRange, int]]] = {}
        for one, end in entry.wal:
            self._by_segment.setdefault(one.start - one.start % self._size, []).append((one, end))
        # Why the WAL that was handed out ends early.
        self.damage = ""

    def get(self, name: str) -> bytes | None:
        """None if the archive has no such file."""
        spans = self._entry.spans
        for count, span in enumerate(spans, start=1):
            if name == f"{span.timeline:08X}.history":
                return timelines.format_history(spans[:count])
        if not re.fullmatch("[0-9A-F]{24}", name):
            return None
        timeline, start = timelines.parse_segment_name(name, self._size)
        # The segment in which a timeline begins has that timeline's name, and its parent's start.
        begun = [span.timeline for span in spans if span.begin < start + self._size]
        if start not in self._by_segment or timeline != begun[-1]:
            return None
        return self._segment(start)

    def _segment(self, start: int) -> bytes:
        segment, filled, reason = bytearray(self._size), start, ""
        for one, end in self._by_segment[start]:
            if not one.start <= filled < end:
                continue
            try:
                content = self._destination.read(one.name)
            except BackupDamaged as error:
                reason = error.message
                continue
            segment[one.start - start : end - start] = content[: end - one.start]
            filled = end
        if filled < max(end for _, end in self._by_segment[start]) and not self.damage:
            self.damage = reason + self._advice(filled)
        return bytes(segment)

    def _advice(self, intact_lsn: int) -> str:
        times = [
            one.at
            for one, end in self._entry.wal
            if one.is_current and self._entry.manifest.end_lsn <= one.end == end <= intact_lsn
        ]
        if not times:
            return ""
        last = time_text(max(*times, self._entry.manifest.finished))
        return f" The WAL before it is intact: `--to {last}` restores that far."
