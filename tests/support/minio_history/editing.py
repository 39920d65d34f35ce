"""Changes an xl.meta and keeps its checksum valid."""

import io

import xxhash
from msgspec import msgpack


def _binary(file):
    return file.read(int.from_bytes(file.read(1 << file.read(1)[0] - 0xC4)))


def split(content):
    """The table of versions and the inline data."""
    file = io.BytesIO(content[8:])
    return _binary(file), file.read()[5:]


def join(table, inline):
    checksum = xxhash.xxh64_digest(table)[4:]
    return b"XL2 \1\0\3\0" + msgpack.encode(table) + b"\xce" + checksum + inline


def edit(path, change):
    """Calls `change` with the list of versions."""
    table, inline = split(path.read_bytes())
    file = io.BytesIO(table[3:])
    versions = [msgpack.decode(_binary(file)) for _ in range(2 * table[2])][1::2]
    change(versions)
    values = [b"\xc4\1\0" + msgpack.encode(msgpack.encode(one)) for one in versions]
    path.write_bytes(join(table[:2] + bytes([len(versions)]) + b"".join(values), inline))
