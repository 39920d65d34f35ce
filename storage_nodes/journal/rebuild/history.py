"""Which files of the journal make the newest history that can be told without a gap.

Here: choosing the snapshot and the segments, reading their entries once each and in order. Not
here: what entries mean.

The newest complete snapshot counts, and the segments of its lineage that reach beyond it. Each says
what it follows, so a hole cannot hide; copies are read until one verifies to its last byte.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, pairwise
from pathlib import Path
from typing import Any
from uuid import UUID

import orjson

from objstore_core.base.errors import BadFormat, ShardCorrupt
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import continuations
from storage_nodes.journal.format import (
    FOOTER_SIZE,
    HEADER_SIZE,
    Entry,
    JournalFooter,
    JournalHeader,
    Place,
    decode,
    parse_footer,
    parse_header,
)
from storage_nodes.journal.rebuild.directories import Directory

DAMAGED = (ShardCorrupt, BadFormat, OSError)


@dataclass(frozen=True, slots=True)
class File:
    """A file with its copies."""

    name: JournalName
    header: JournalHeader
    footer: JournalFooter
    copies: tuple[Path, ...]

    @property
    def end(self) -> Place:
        """The change that the next file follows."""
        return self.header.after if self.name.kind == "snap" else self.footer.last


@dataclass(frozen=True, slots=True)
class Visible:
    """Which transactions a snapshot saw; PostgreSQL writes it `xmin:xmax:xip,xip`."""

    xmin: int
    xmax: int
    running: frozenset[int]

    @classmethod
    def parse(cls, text: str) -> Visible:
        low, high, running = text.split(":")
        return cls(int(low), int(high), frozenset(map(int, filter(None, running.split(",")))))

    def sees(self, xid: int) -> bool:
        return xid < self.xmin or (xid < self.xmax and xid not in self.running)


@dataclass(slots=True)
class History:
    """A snapshot and what followed it. `gaps` are told, never passed over in silence."""

    snapshot: File
    segments: list[File]
    gaps: list[str] = field(default_factory=list)
    damaged: list[str] = field(default_factory=list)
    # Filled by reading.
    about: dict[str, object] = field(default_factory=dict)
    # The last file before the first gap; None if there are no gaps.
    before_gap: File | None = None

    @property
    def lineage(self) -> UUID:
        return self.snapshot.header.lineage

    @property
    def last(self) -> Place:
        """Every change up to this one is in the snapshot or the files, gaps aside."""
        return max([self.snapshot.header.after, *(file.footer.last for file in self.segments)])

    @property
    def position(self) -> int:
        """The newest transaction that it is known to reach; after `snapshot_rows`."""
        return self._position_at(self.last)

    @property
    def complete_position(self) -> int:
        """Like `position`, but it ends at the first gap."""
        return self._position_at(self.before_gap.end if self.before_gap else self.last)

    def _position_at(self, place: Place) -> int:
        seen = Visible.parse(str(self.about["visible"])).xmin - 1 if self.about else 0
        # A lineage begins at id 0 of a transaction that had not ended yet.
        return max(place.xid - (place.id == 0), seen)

    @property
    def is_mixed(self) -> bool:
        """Whether two files continue differently from one place, as two databases' would."""
        return self._has_foreign_continuation() or any(
            one.header.after == other.header.after
            and any(a != b for a, b in zip(_entries(one), _entries(other), strict=False))
            for one, other in pairwise(self._original)
        )

    @property
    def has_continuations(self) -> bool:
        return bool(self._continuations)

    @property
    def _original(self) -> list[File]:
        return [file for file in self.segments if not file.name.is_continuation]

    @property
    def _continuations(self) -> list[File]:
        return [file for file in self.segments if file.name.is_continuation]

    def _has_foreign_continuation(self) -> bool:
        if not (found := self._continuations):
            return False
        return continuations.are_foreign(
            [entry for file in found for entry in _entries(file)],
            chain.from_iterable(map(_entries, self._original)),
            [(file.header.after, file.footer.last) for file in self._original],
        )

    def last_entry(self) -> Entry | None:
        """The newest change after the snapshot."""
        file = max(self.segments, key=lambda one: one.footer.last, default=None)
        return file and max(_entries(file), key=lambda one: (one.xid, one.id), default=None)

    def snapshot_rows(self) -> Iterator[tuple[str, bytes]]:
        """Table and row (as its entry's JSON) of everything the snapshot holds."""
        for entry in _entries(self.snapshot):
            loaded = _loaded(entry.payload)
            if loaded["kind"] == "snapshot":
                self.about = loaded["body"]
            else:
                yield loaded["kind"], entry.payload

    def changes(self) -> Iterator[Entry]:
        """Every change the snapshot did not see, once, in order; after `snapshot_rows`."""
        visible = Visible.parse(str(self.about["visible"]))
        after = self.snapshot.header.after
        entries = _once(self._original, after)
        if found := self._continuations:
            entries = continuations.combined(entries, chain(*map(_entries, found)), after)
        yield from (entry for entry in entries if not visible.sees(entry.xid))


def _once(files: Sequence[File], at: Place) -> Iterator[Entry]:
    """The entries after `at`, of files that may repeat each other."""
    for file in files:
        for entry in _entries(file):
            if (place := Place(entry.xid, entry.id)) > at:
                at = place
                yield entry


def _loaded(payload: bytes) -> dict[str, Any]:
    """An entry. PostgreSQL keeps numbers, in a policy perhaps, that are too large for orjson."""
    try:
        loaded = orjson.loads(payload)
    except orjson.JSONDecodeError:
        loaded = json.loads(payload, parse_int=str)
    assert isinstance(loaded, dict)
    return loaded


def find(
    directories: Sequence[Directory], *, lineage: UUID | None = None, longest: bool = False
) -> History | None:
    """The newest history these drives tell, or that `lineage`; None if it has no snapshot.

    With `longest`, it starts at the oldest snapshot that no gap follows.
    """
    files, damaged = _files(directories)
    if lineage is not None:
        files = [file for file in files if file.header.lineage == lineage]
    chosen = _newest_snapshot(files, damaged)
    if chosen is None:
        return None
    newest = _starting_at(chosen, files, damaged)
    same = [file for file in files if file.header.lineage == newest.lineage]
    for file in sorted(same, key=lambda f: f.name) if longest and not newest.gaps else ():
        if file.name.kind == "snap" and file.name < chosen.name and (whole := _whole(file, [])):
            longer = _starting_at(whole, same, list(damaged))
            if not longer.gaps and longer.last >= newest.last:
                return longer
    return newest


def lineages(directory: Directory) -> dict[JournalName, UUID]:
    """The lineage of each complete file on a drive."""
    return {file.name: file.header.lineage for file in _files([directory])[0]}


def _starting_at(chosen: File, files: Sequence[File], damaged: list[str]) -> History:
    relevant = [
        file
        for file in files
        if file.name.kind == "jrn"
        and file.header.lineage == chosen.header.lineage
        and file.footer.last > chosen.header.after
    ]
    segments = [whole for file in relevant if (whole := _whole(file, damaged)) is not None]
    # Of rivals that follow the same place the longest first: the others add nothing.
    segments.sort(key=lambda f: (f.header.after, tuple(-n for n in f.footer.last)))
    history = History(chosen, segments, damaged=damaged)
    at, connected = chosen.header.after, chosen
    for file in segments:
        if file.header.after > at:
            history.gaps.append(
                f"between change {at.xid}/{at.id} and {file.header.after.xid}/"
                f"{file.header.after.id}, before file {file.name}"
            )
        if not history.gaps and file.footer.last > at:
            connected = file
        at = max(at, file.footer.last)
    history.gaps += _untold(chosen, files, segments, damaged)
    history.before_gap = connected if history.gaps else None
    return history


def _untold(
    chosen: File, files: Sequence[File], segments: Sequence[File], damaged: Sequence[str]
) -> Iterator[str]:
    """Gaps no file speaks of: later files that cannot be read, or follow another snapshot."""
    later = {str(f.name): f.header.lineage for f in files if f.name.number > chosen.name.number}
    strangers = {name for name, lineage in later.items() if lineage != chosen.header.lineage}
    if strangers:
        yield f"file {min(strangers)} belongs to a later history whose snapshot is missing"
    readable = {file.name.number for file in segments}
    for text in damaged:
        name = JournalName.parse(text)
        # The files before a snapshot of the same history tell all that is in it.
        is_needless = name.kind == "snap" and text in later and text not in strangers
        if name.number > chosen.name.number and name.number not in readable and not is_needless:
            yield f"file {text} has no intact copy"


def _files(directories: Sequence[Directory]) -> tuple[list[File], list[str]]:
    """Complete files, and the names of those that are not."""
    paths: dict[JournalName, list[Path]] = {}
    for directory in directories:
        for name in directory.journal():
            copies = paths.setdefault(name, [])
            with suppress(OSError):  # another host cannot read its copy
                copies.append(directory.file(name))
    files, damaged = [], []
    for name, copies in paths.items():
        good = [(path, ends) for path in copies if (ends := _ends(path, name)) is not None]
        if good:
            header, footer = good[0][1]
            files.append(File(name, header, footer, tuple(path for path, _ in good)))
        else:
            damaged.append(str(name))
    return files, sorted(damaged)


def _newest_snapshot(files: Sequence[File], damaged: list[str]) -> File | None:
    snapshots = sorted((f for f in files if f.name.kind == "snap"), key=lambda f: f.name)
    for file in reversed(snapshots):
        if (whole := _whole(file, damaged)) is not None:
            return whole
    return None


def _whole(file: File, damaged: list[str]) -> File | None:
    """The file with the first of its copies that verifies to the last byte."""
    for path in file.copies:
        if _verifies(path):
            return File(file.name, file.header, file.footer, (path,))
    damaged.append(str(file.name))
    return None


def _verifies(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            for _ in decode(os.fstat(file.fileno()).st_size, file.read):
                pass
    except DAMAGED:
        return False
    return True


def _ends(path: Path, name: JournalName) -> tuple[JournalHeader, JournalFooter] | None:
    """Header and footer, when they verify and are those of this name."""
    try:
        with path.open("rb") as file:
            size = os.fstat(file.fileno()).st_size
            header = parse_header(file.read(HEADER_SIZE))
            file.seek(max(0, size - FOOTER_SIZE))
            footer = parse_footer(file.read(), header.kind, size)
            if (header.kind, header.number) != (name.kind, name.number):
                return None
    except DAMAGED:
        return None
    return header, footer


def _entries(file: File) -> Iterator[Entry]:
    """From the first copy. It is read a second time, and verified a second time."""
    path = file.copies[0]
    with path.open("rb") as opened:
        yield from decode(os.fstat(opened.fileno()).st_size, opened.read)
