"""The contents of a catalog, their stored form, and the merge of two histories. Pure.

docs/formats/iceberg.md specifies all three.
"""

from __future__ import annotations

import gzip
import zlib
from collections.abc import Sequence
from functools import cached_property
from typing import Literal

import msgspec
from msgspec.structs import replace

from objstore_core.base.errors import InternalError, InvalidRequest
from objstore_features.iceberg.names import Name

Kind = Literal["namespace", "table", "view"]

MAX_ENTRIES = 10_000
MAX_BYTES = 8 << 20
# A merge can exceed the limits, and must still be readable.
MAX_READ_BYTES = 4 * MAX_BYTES


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """A namespace, or the pointer of a table or view."""

    kind: Kind
    name: Name
    properties: dict[str, str] = {}
    # The key of the current metadata file.
    metadata: str = ""
    # The present location first, and then the former ones, which still hold files.
    prefixes: tuple[str, ...] = ()
    # False if a location may hold files that are not the table's.
    is_exclusive: bool = True
    # The change that last wrote it.
    writer: str = ""
    counter: int = 0
    time_ms: int = 0

    @property
    def identity(self) -> tuple[object, ...]:
        return self.writer, self.counter, self.kind, self.name


class State(msgspec.Struct, dict=True):
    """`clock` counts the changes of each writer that the entries include. Never changed."""

    version: Literal[1] = 1
    clock: dict[str, int] = {}
    entries: list[Entry] = []

    @classmethod
    def loads(cls, stored: bytes) -> State:
        try:
            return msgspec.json.decode(gunzip(stored, MAX_READ_BYTES), type=cls)
        except (ValueError, msgspec.DecodeError) as error:
            raise InternalError("The catalog is damaged, or is from a later release.") from error

    def dumps(self, *, has_grown: bool = False) -> bytes:
        text = msgspec.json.encode(self)
        if has_grown and (len(self.entries) > MAX_ENTRIES or len(text) > MAX_BYTES):
            raise InvalidRequest(
                f"A warehouse has at most {MAX_ENTRIES:,} namespaces, tables and views, whose names"
                f" and properties take at most {MAX_BYTES >> 20} MiB."
            )
        return gzip.compress(text, compresslevel=1, mtime=0)

    def includes(self, writer: str, counter: int) -> bool:
        return counter <= self.clock.get(writer, 0)

    def changed(
        self, writer: str, now_ms: int, removed: Sequence[Entry], added: Sequence[Entry]
    ) -> State:
        counter, gone = self.clock.get(writer, 0) + 1, {one.identity for one in removed}
        time_ms = max([now_ms, *(one.time_ms + 1 for one in self.entries)])
        entries = [one for one in self.entries if one.identity not in gone]
        entries += [replace(one, writer=writer, counter=counter, time_ms=time_ms) for one in added]
        return State(clock=self.clock | {writer: counter}, entries=entries)

    def merged(self, other: State) -> State:
        """An entry stays unless one side has seen it, and has replaced or removed it."""
        if not self.clock:
            return other
        theirs = {one.identity for one in other.entries}
        entries = [
            one
            for one in self.entries
            if one.identity in theirs or not other.includes(one.writer, one.counter)
        ]
        entries += [one for one in other.entries if not self.includes(one.writer, one.counter)]
        clock = {name: max(self.clock.get(name, 0), count) for name, count in other.clock.items()}
        return State(clock=self.clock | clock, entries=entries)

    @cached_property
    def namespaces(self) -> dict[Name, dict[str, str]]:
        """Their properties. One that has contents exists, even if one history dropped it."""
        found: dict[Name, dict[str, str]] = {}
        for entry in self._by_age:
            for length in range(1, len(entry.name)):
                found.setdefault(entry.name[:length], {})
            if entry.kind == "namespace":
                found[entry.name] = found.get(entry.name, {}) | entry.properties
        return found

    @cached_property
    def relations(self) -> dict[Name, Entry]:
        """Tables and views. Of two with one name or location, the older is a conflict copy."""
        found: dict[Name, Entry] = {}
        taken: set[str] = set()
        for entry in reversed(self._by_age):
            if entry.kind != "namespace":
                name = entry.name
                is_copy = not taken.isdisjoint(entry.prefixes)
                while is_copy or name in found:
                    name, is_copy = (*name[:-1], f"{name[-1]}_conflict_{entry.time_ms}"), False
                found[name] = entry
                taken.update(entry.prefixes)
        return found

    @cached_property
    def _by_age(self) -> list[Entry]:
        return sorted(self.entries, key=lambda one: (one.time_ms, one.writer, one.name))


def gunzip(data: bytes, limit: int) -> bytes:
    """`ValueError` if it is no gzip stream, or a longer one."""
    stream = zlib.decompressobj(wbits=31)
    try:
        content = stream.decompress(data, limit)
    except zlib.error as error:
        raise ValueError("invalid gzip data") from error
    if not stream.eof:
        raise ValueError(f"incomplete, or larger than {limit >> 20} MiB")
    return content
