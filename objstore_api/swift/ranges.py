"""Range headers with several ranges, and `multipart/byteranges` responses."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import suppress

from objects.services.versions.read import Readable
from objects.store import Store
from objstore_api.swift.response import Generated, Piece, Response
from objstore_core.base.errors import InvalidRange
from objstore_core.base.names import random_hex
from objstore_core.base.ranges import ByteRange, content_range, parse_range

MAX_RANGES = 50


def parse_ranges(header: str, size: int) -> list[ByteRange]:
    """The satisfiable ranges; none if the header is malformed, and is therefore ignored."""
    unit, _, specs = header.replace(" ", "").lower().partition("=")
    if unit != "bytes":
        return []
    parts = []
    for spec in specs.split(","):
        with suppress(InvalidRange):
            if (part := parse_range(f"bytes={spec}", size)) is None:
                return []
            parts.append(part)
    # Overlapping ranges could make a response many times as large as its object.
    if not 1 <= len(parts) <= MAX_RANGES or sum(map(len, parts)) > 2 * size:
        raise InvalidRange(headers=(("content-range", f"bytes */{size}"),))
    return parts


def multipart(
    store: Store, readable: Readable, parts: list[ByteRange], headers: dict[str, str]
) -> Response:
    boundary, size = random_hex(32), readable.version.size
    heads = [
        f"--{boundary}\r\nContent-Type: {headers['content-type']}\r\n"
        f"Content-Range: {content_range(part, size)}\r\n\r\n".encode("latin-1")
        for part in parts
    ]
    end = f"--{boundary}--".encode()

    async def pieces() -> AsyncGenerator[Piece]:
        for head, part in zip(heads, parts, strict=True):
            reading = await readable.open(store, part)
            try:
                yield head
                while piece := await reading.next():
                    yield piece
            finally:
                await reading.close()
            yield b"\r\n"
        yield end

    length = sum(map(len, heads)) + sum(len(part) + 2 for part in parts) + len(end)
    kind = f"multipart/byteranges;boundary={boundary}"
    return Response(206, headers | {"content-type": kind}, Generated(pieces()), length)
