"""The format of journal files: segments of changes and snapshots (docs/formats/journal.md).

Here: bytes to values and back, and what makes them valid. Not here: how files get onto drives
(`journal_files`), what the entries mean (whoever wrote or replays them).

Promise: what parses is exactly what was written; everything else raises `BadFormat` (not a file of
ours, or a newer one) or `ShardCorrupt` (damaged, or not complete).
"""

import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from crc32c import crc32c

from objstore_core.base.errors import BadFormat, ShardCorrupt
from storage_nodes.formats.shard_name import Kind
from storage_nodes.journal import blocks

VERSION, COMPRESSED = 1, 2
KNOWN_FEATURES = 0
MOST_PAYLOAD = 256 << 20

_HEADER = struct.Struct("<8sHHI16s16sQQQ20xI")
_ENTRY = struct.Struct("<IIQQ")
_FOOTER = struct.Struct("<QQQQII8s")
_CRC = struct.Struct("<I")
HEADER_SIZE = _HEADER.size
FOOTER_SIZE = _FOOTER.size
_FOOTER_CRC_AT = FOOTER_SIZE - 12
_LOW_32 = (1 << 32) - 1
_MAGIC = {"jrn": b"OBJSJRN1", "snap": b"OBJSSNP1"}
_END_MAGIC = {"jrn": b"1NRJSJBO", "snap": b"1PNSSJBO"}
_KINDS: dict[bytes, Kind] = {b"OBJSJRN1": "jrn", b"OBJSSNP1": "snap"}


class Place(NamedTuple):
    """A place in the order of changes."""

    xid: int
    id: int


START = Place(0, 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalHeader:
    """What a journal file says of itself. Everything up to `after` is in files before it."""

    kind: Kind
    cluster: UUID
    lineage: UUID
    number: int
    after: Place
    version: int = VERSION

    def pack(self) -> bytes:
        """The header as bytes."""
        packed = _HEADER.pack(
            _MAGIC[self.kind],
            self.version,
            HEADER_SIZE,
            0,
            self.cluster.bytes,
            self.lineage.bytes,
            self.number,
            *self.after,
            0,
        )
        return packed[:-4] + _CRC.pack(crc32c(packed[:-4]))


def parse_header(block: bytes) -> JournalHeader:
    """The header at the start of a file."""
    if len(block) < HEADER_SIZE or block[:8] not in _KINDS:
        raise BadFormat("Not a journal file.")
    magic, version, length, features, cluster, lineage, number, xid, row, checksum = (
        _HEADER.unpack_from(block)
    )
    if version not in (VERSION, COMPRESSED) or length != HEADER_SIZE or features & ~KNOWN_FEATURES:
        raise BadFormat(
            "The journal file has a newer format; upgrade objstore.",
            version=version,
            needs=features,
        )
    if checksum != crc32c(block[: HEADER_SIZE - 4]):
        raise ShardCorrupt("The journal file's header failed its checksum.")
    return JournalHeader(
        kind=_KINDS[magic],
        cluster=UUID(bytes=cluster),
        lineage=UUID(bytes=lineage),
        number=number,
        after=Place(xid, row),
        version=version,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalFooter:
    """The end of a journal file. A valid one means that the file is complete."""

    last: Place
    count: int
    length: int
    checksum: int


def parse_footer(tail: bytes, kind: Kind, file_size: int) -> JournalFooter:
    """The footer in the last bytes of a file of that size."""
    tail = tail[-FOOTER_SIZE:]
    if len(tail) < FOOTER_SIZE or tail[-8:] != _END_MAGIC[kind]:
        raise ShardCorrupt("The journal file is incomplete: its footer is missing.")
    xid, row, count, length, checksum, own, _ = _FOOTER.unpack(tail)
    if own != crc32c(tail[:_FOOTER_CRC_AT]):
        raise ShardCorrupt("The journal file's footer failed its checksum.")
    if file_size != HEADER_SIZE + length + FOOTER_SIZE:
        raise ShardCorrupt("The journal file's size does not match its footer.")
    return JournalFooter(last=Place(xid, row), count=count, length=length, checksum=checksum)


class Entry(NamedTuple):
    """One change, or one row of a snapshot; the payload is a JSON object."""

    xid: int
    id: int
    payload: bytes


class Encoder:
    """The bytes of one file, piece by piece: `head`, `entry` as often as wanted, `foot`.

    `length` counts the entries' bytes before compression, and `stored_bytes` after it.
    """

    def __init__(self, header: JournalHeader) -> None:
        self.header = header
        self.count = 0
        self.length = self.stored_bytes = 0
        self._block = bytearray()
        self._last = header.after
        self._checksum = 0

    def head(self) -> bytes:
        return self.header.pack()

    def entry(self, xid: int, row: int, payload: bytes) -> bytes:
        """The next entry. `xid` and `row` never decrease in a segment of changes."""
        if len(payload) > MOST_PAYLOAD:
            raise ValueError(f"journal entry too large: {len(payload)} bytes")
        packed = b"".join(
            (
                _ENTRY.pack(len(payload), crc32c(payload, row & _LOW_32), xid, row),
                payload,
                bytes(-len(payload) % 8),
            )
        )
        self._checksum = crc32c(packed, self._checksum)
        self.count += 1
        self.length += len(packed)
        self._last = Place(xid, row)
        if self.header.version == COMPRESSED:
            self._block += packed
            whole_bytes = len(self._block) - len(self._block) % blocks.BLOCK_BYTES
            packed = blocks.pack(self._block[:whole_bytes]) if whole_bytes else b""
            del self._block[:whole_bytes]
        self.stored_bytes += len(packed)
        return packed

    def foot(self) -> bytes:
        """Nothing may be added afterwards."""
        rest = blocks.pack(self._block)
        packed = _FOOTER.pack(
            *self._last,
            self.count,
            self.stored_bytes + len(rest),
            self._checksum,
            0,
            _END_MAGIC[self.header.kind],
        )
        own = crc32c(packed[:_FOOTER_CRC_AT])
        return rest + packed[:_FOOTER_CRC_AT] + _CRC.pack(own) + packed[-8:]


class Decoder:
    """Takes a file of known size in pieces of any length, and gives its entries.

    An entry is verified when it is given; the file as a whole by `finish`, which raises when
    anything is missing. `header` is there once its bytes were fed.
    """

    def __init__(self, size: int) -> None:
        self._size = size
        self._buffer, self._entries = bytearray(), bytearray()
        self._at = 0
        self._checksum = 0
        self._count = 0
        self._stop = size - FOOTER_SIZE
        self._header: JournalHeader | None = None
        if size < HEADER_SIZE + FOOTER_SIZE:
            raise ShardCorrupt("The journal file is too short to be complete.")

    @property
    def header(self) -> JournalHeader:
        if self._header is None:
            raise ShardCorrupt("The journal file has no header yet.")
        return self._header

    def feed(self, piece: bytes) -> Iterator[Entry]:
        """The entries that are complete with these bytes."""
        self._buffer += piece
        if self._header is None:
            if len(self._buffer) < HEADER_SIZE:
                return
            self._header = parse_header(bytes(self._buffer[:HEADER_SIZE]))
            self._take(HEADER_SIZE)
        while content := self._next_content():
            self._checksum = crc32c(content, self._checksum)
            self._entries += content
            used = 0
            while (found := self._entry(used)) is not None:
                entry, used = found
                self._count += 1
                yield entry
            del self._entries[:used]

    def finish(self) -> JournalFooter:
        """The footer, once every byte was fed."""
        header = self.header
        if self._entries or self._at != self._stop or len(self._buffer) != FOOTER_SIZE:
            raise ShardCorrupt("The journal file ends within an entry.", number=header.number)
        footer = parse_footer(bytes(self._buffer), header.kind, self._size)
        if (footer.checksum, footer.count) != (self._checksum, self._count):
            raise ShardCorrupt("The journal entries failed their checksum.", number=header.number)
        return footer

    def _next_content(self) -> bytes:
        """The next bytes of entries that have been fed."""
        if (left := self._stop - self._at) <= 0:
            return b""
        if self.header.version == COMPRESSED:
            content, stored_bytes = blocks.unpack(self._buffer) or (b"", 0)
        else:
            stored_bytes = len(content := bytes(self._buffer[:left]))
        self._take(stored_bytes)
        return content

    def _entry(self, start: int) -> tuple[Entry, int] | None:
        view = self._entries
        if len(view) - start < _ENTRY.size:
            return None
        length, checksum, xid, row = _ENTRY.unpack_from(view, start)
        body = start + _ENTRY.size
        after = body + length + (-length % 8)
        if length > MOST_PAYLOAD:
            raise ShardCorrupt("An entry of the journal file has an impossible length.")
        if after > len(view):
            return None
        payload = bytes(view[body : body + length])
        if crc32c(payload, row & _LOW_32) != checksum:
            raise ShardCorrupt("A journal entry failed its checksum.", id=row)
        return Entry(xid, row, payload), after

    def _take(self, length: int) -> None:
        del self._buffer[:length]
        self._at += length


def decode(size: int, read: Callable[[int], bytes], piece: int = 4 << 20) -> Iterator[Entry]:
    """All entries of a file whose bytes `read` gives one after another; verified at the end."""
    decoder = Decoder(size)
    while block := read(piece):
        yield from decoder.feed(block)
    decoder.finish()
