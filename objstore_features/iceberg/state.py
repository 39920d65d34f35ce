"""The contents of a catalog, their stored form, and the merge of two histories. Pure.

docs/formats/iceberg.md specifies all three.
"""

from __future__ import annotations

import gzip
import zlib
from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from typing import Literal

import msgspec
from msgspec.structs import replace

from objstore_core.base.clock import timestamp
from objstore_core.base.errors import InternalError, InvalidRequest
from objstore_features.iceberg.names import Name

Kind = Literal["namespace", "table", "view"]

MAX_ENTRIES = 10_000
MAX_BYTES = 8 << 20
# A merge can exceed the limits, and must still be readable.
MAX_READ_BYTES = 4 * MAX_BYTES
MINOR_VERSION = 1
# Past these, the oldest reservations of staged tables are forgotten.
RESERVATION_MS = 7 * 86_400_000
MAX_RESERVATIONS = 1000
MAX_RESERVATIONS_OF_NAME = 20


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
    # The UUID for which the locations were examined and claimed. Release 0.4.0 recorded none.
    owner: str = ""
    # Whether the table's history is known to be free of that release's damage.
    is_sound: bool = False

    @property
    def is_staged(self) -> bool:
        return bool(self.owner) and not self.metadata

    @property
    def identity(self) -> tuple[object, ...]:
        return self.writer, self.counter, self.kind, self.name


class State(msgspec.Struct, dict=True):
    """`clock` counts the changes of each writer that the entries include. Never changed."""

    version: Literal[1] = 1
    clock: dict[str, int] = {}
    entries: list[Entry] = []
    # Release 0.4.0 reads every minor version, and drops what they add when it writes.
    minor_version: int | msgspec.UnsetType = msgspec.UNSET
    staged: list[Entry] | msgspec.UnsetType = msgspec.UNSET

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
        time_ms = max([now_ms, *(one.time_ms + 1 for one in self._all)])
        entries = [one for one in (*self.entries, *self.reservations()) if one.identity not in gone]
        entries += [replace(one, writer=writer, counter=counter, time_ms=time_ms) for one in added]
        return _state(self.clock | {writer: counter}, entries)

    def merged(self, other: State) -> State:
        """An entry stays unless one side has seen it, and has replaced or removed it."""
        if not self.clock:
            return other
        theirs = {one.identity for one in other._all}
        entries = [
            one
            for one in self._all
            if one.identity in theirs or not other.includes(one.writer, one.counter)
        ]
        entries += [one for one in other._all if not self.includes(one.writer, one.counter)]
        clock = {name: max(self.clock.get(name, 0), count) for name, count in other.clock.items()}
        return _state(self.clock | clock, entries)

    def reservations(self) -> list[Entry]:
        """The staged tables that have not expired, the newest last."""
        oldest_ms = timestamp() * 1000 - RESERVATION_MS
        return [one for one in self.staged or () if one.time_ms > oldest_ms]

    @property
    def _all(self) -> list[Entry]:
        return [*self.entries, *(self.staged or ())]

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

    def is_in_conflict(self, entry: Entry) -> bool:
        """Whether it has or is a conflict copy, and the two share their files."""
        return any(self._users[prefix] > 1 for prefix in entry.prefixes)

    @cached_property
    def _users(self) -> Counter[str]:
        return Counter(prefix for entry in self.entries for prefix in set(entry.prefixes))

    @cached_property
    def _by_age(self) -> list[Entry]:
        return sorted(self.entries, key=lambda one: (one.time_ms, one.writer, one.name))


def _state(clock: dict[str, int], entries: list[Entry]) -> State:
    staged, counts = [], Counter[Name]()
    for entry in sorted((one for one in entries if one.is_staged), key=lambda one: -one.time_ms):
        counts[entry.name] += 1
        if counts[entry.name] <= MAX_RESERVATIONS_OF_NAME:
            staged.append(entry)
    return State(
        clock=clock,
        entries=[one for one in entries if not one.is_staged],
        minor_version=MINOR_VERSION,
        staged=staged[:MAX_RESERVATIONS][::-1],
    )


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
