"""Parses `xl.meta`, one drive's record of a key: a table of versions, then their inline shards."""

import io
from contextlib import suppress
from typing import Annotated, BinaryIO, NamedTuple

import msgspec
import xxhash
from msgspec import Meta, field

from objstore_features.minio_volume.errors import Reason, Unreadable, decoding

FILE_NAME = "xl.meta"
MAX_TABLE_BYTES = 32 << 20

_FORMAT, _NEWEST_TABLE_FORMAT = (1, 3), 3
_OBJECT, _MARKER, _LEGACY = 1, 2, 3
_NULL = bytes(16)
_Uuid = Annotated[bytes, Meta(min_length=16, max_length=16)]
_Count = Annotated[int, Meta(ge=0, le=16)]

# MessagePack types: the first bytes that hold the number, and the width that follows the others.
_Type = tuple[range, dict[int, int]]
_INTEGER: _Type = range(0x80), {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xD1: 2, 0xD2: 4}
_BINARY: _Type = range(0), {0xC4: 1, 0xC5: 2, 0xC6: 4}
_TEXT: _Type = range(0xA0, 0xC0), {0xD9: 1, 0xDA: 2}
_MAP: _Type = range(0x80, 0x90), {0xDE: 2, 0xDF: 4}


class Entry(msgspec.Struct):
    """A version. The names in both maps are in lower case, and lack MinIO's internal prefix."""

    id: _Uuid = field(name="ID")
    modified_ns: int = field(name="MTime")
    directory: _Uuid = field(name="DDir", default=_NULL)
    code: int = field(name="EcAlgo", default=1)
    hash: int = field(name="CSumAlgo", default=1)
    data_shards: _Count = field(name="EcM", default=0)
    parity_shards: _Count = field(name="EcN", default=0)
    shard_number: _Count = field(name="EcIndex", default=0)  # from 1
    block_bytes: Annotated[int, Meta(gt=0, le=10 << 20)] = field(name="EcBSize", default=1)
    stored_bytes: int = field(name="Size", default=0)
    numbers: tuple[Annotated[int, Meta(ge=0, lt=1 << 32)], ...] = field(name="PartNums", default=())
    stored_sizes: tuple[Annotated[int, Meta(ge=0)], ...] = field(name="PartSizes", default=())
    plain_sizes: tuple[int, ...] | None = field(name="PartASizes", default=None)
    indexes: tuple[bytes | None, ...] | None = field(name="PartIdx", default=None)
    raw_user: dict[str, msgspec.Raw] | None = field(name="MetaUsr", default=None)
    raw_system: dict[str, bytes | None] | None = field(name="MetaSys", default=None)
    user: dict[str, str] = {}
    system: dict[str, bytes] = {}

    @property
    def is_marker(self) -> bool:
        return not self.data_shards

    @property
    def version_id(self) -> str:
        return "null" if self.id == _NULL else _uuid(self.id)

    def part_file(self, number: int) -> str:
        """The path of a shard that is not inline, from the key's directory."""
        return f"{_uuid(self.directory)}/part.{number}"


class _Version(msgspec.Struct):
    type: int = field(name="Type")
    object: Entry | None = field(name="V2Obj", default=None)
    marker: Entry | None = field(name="DelObj", default=None)


class XlMeta(NamedTuple):
    entries: list[Entry]
    inline: dict[str, int]  # the offset of a version's shard in the file


_decode_version = msgspec.msgpack.Decoder(_Version).decode


def parse(file: BinaryIO) -> XlMeta:
    """Raises `Unreadable` for any bad content. Inline shards are located, but not loaded."""
    with decoding(FILE_NAME):
        if file.read(4) != b"XL2 ":
            raise ValueError("its signature is missing")
        numbers = _take(file, 4)
        found = int.from_bytes(numbers[:2], "little"), int.from_bytes(numbers[2:], "little")
        if found < _FORMAT or numbers == b"1   ":
            raise Unreadable(Reason.OLD_FORMAT, "xl.meta has a format of 2021 or earlier.")
        if found > _FORMAT:
            raise Unreadable(Reason.UNKNOWN_FORMAT, f"xl.meta has the unknown format {found}.")
        if (size := _number(file, _BINARY)) > MAX_TABLE_BYTES:
            raise Unreadable(Reason.TOO_MANY_VERSIONS, f"Its table of versions has {size} bytes.")
        table = _take(file, size)
        if _number(file, _INTEGER) != xxhash.xxh64_intdigest(table) & 0xFFFFFFFF:
            raise ValueError("it does not match its checksum")
        return XlMeta(_entries(io.BytesIO(table)), _inline(file))


def _entries(table: BinaryIO) -> list[Entry]:
    if max(_number(table, _INTEGER), _number(table, _INTEGER)) > _NEWEST_TABLE_FORMAT:
        raise Unreadable(Reason.UNKNOWN_FORMAT, "Its table of versions has an unknown format.")
    entries = []
    for _ in range(_number(table, _INTEGER)):
        table.seek(_number(table, _BINARY), io.SEEK_CUR)  # a summary of what follows
        entries.append(_entry(_decode_version(_take(table, _number(table, _BINARY)))))
    return entries


def _entry(version: _Version) -> Entry:
    if version.type == _LEGACY:
        raise Unreadable(Reason.OLD_FORMAT, "A version has a format of 2020 or earlier.")
    entry = {_OBJECT: version.object, _MARKER: version.marker}.get(version.type)
    if entry is None or (entry.code, entry.hash) != (1, 1):
        raise Unreadable(Reason.UNKNOWN_FORMAT, "A version has an unknown type or algorithm.")
    if entry.is_marker != (version.type == _MARKER) or len(entry.numbers) != len(
        entry.stored_sizes
    ):
        raise ValueError("the fields of a version contradict each other")
    entry.user = {name.lower(): _text(raw) for name, raw in (entry.raw_user or {}).items()}
    entry.system = {
        name.lower().removeprefix("x-minio-internal-"): value or b""
        for name, value in (entry.raw_system or {}).items()
    }
    entry.raw_user = entry.raw_system = None
    return entry


def _text(raw: msgspec.Raw) -> str:
    """MinIO stores the bytes of a header as they came, so they need not be UTF-8."""
    try:
        return msgspec.msgpack.decode(raw, type=str)
    except UnicodeDecodeError, msgspec.DecodeError:
        value = io.BytesIO(raw)
        return _take(value, _number(value, _TEXT)).decode(errors="surrogateescape")


def _inline(file: BinaryIO) -> dict[str, int]:
    offsets = {}
    # Damage here costs only the shards behind it, which then count as missing.
    with suppress(ValueError):
        for _ in range(_number(file, _MAP) if file.read(1) else 0):
            version_id = _take(file, _number(file, _TEXT)).decode()
            if size := _number(file, _BINARY):
                offsets[version_id] = file.seek(size, io.SEEK_CUR) - size
    return offsets


def _number(file: BinaryIO, expected: _Type) -> int:
    """An integer, or the length of a value of another type."""
    (first,), (short, widths) = _take(file, 1), expected
    if first in short:
        return first - short.start
    if first not in widths:
        raise ValueError("a value has an unexpected type")
    return int.from_bytes(_take(file, widths[first]))


def _take(file: BinaryIO, size_bytes: int) -> bytes:
    if len(content := file.read(size_bytes)) != size_bytes:
        raise ValueError("it ends too early")
    return content


def _uuid(value: bytes) -> str:
    text = value.hex()
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
