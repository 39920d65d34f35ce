"""Bodies: bytes on their way in.

Here: the interface every verb reads from, and the body that is already in memory.
Not here: where the bytes come from (objstore_core.base.io.incoming,
objstore_api.s3.request.chunked).
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from typing import Protocol

from objstore_core.base.errors import EntityTooLarge

PIECE = 1 << 20
# A body up to this size is read into memory before anything else is done with it.
SMALL = 64 * 1024
# Fewer bytes are not worth a turn of their own.
_FEW = 4 * 1024


class Body(Protocol):
    """Bytes that can be read once, from the beginning.

    Promise: `read` returns the next piece (at most `PIECE` bytes) and `b""` at the end. When it has
    returned `b""`, the length, the framing, the chunk signatures and the trailer have been
    verified; when it raises, nothing of the body may be used. `trailer` is complete after the end.
    """

    @property
    def length(self) -> int | None:
        """How many bytes there will be, if that is known before they come."""

    @property
    def trailer(self) -> dict[str, str]:
        """The trailing headers, by lower-case name."""

    async def read(self) -> bytes:
        """The next piece, `b""` at the end."""


class Whole:
    """A body that is in memory already."""

    __slots__ = ("_given", "content", "length", "trailer")

    def __init__(self, content: bytes, trailer: dict[str, str] | None = None) -> None:
        self.content = content
        self.length: int | None = len(content)
        self.trailer: dict[str, str] = {} if trailer is None else trailer
        self._given = 0

    async def read(self) -> bytes:
        start = self._given
        if start >= len(self.content):
            return b""
        self._given = start + PIECE
        if start == 0 and len(self.content) <= PIECE:
            return self.content
        return self.content[start : start + PIECE]


EMPTY = Whole(b"")


def next_of(waiting: deque[bytes]) -> bytes:
    """Take out the next piece; small ones together, as a body may come in pieces of one byte."""
    first = waiting.popleft()
    if not waiting or len(first) >= _FEW:
        return first
    taken, size = [first], len(first)
    while waiting and size < SMALL:
        taken.append(waiting.popleft())
        size += len(taken[-1])
    return b"".join(taken)


async def pieces(body: Body) -> AsyncIterator[bytes]:
    """The pieces of a body, for callers off the hot path."""
    while piece := await body.read():
        yield piece


async def read_all(body: Body, limit: int) -> bytes:
    """The whole body; `EntityTooLarge` beyond `limit` bytes."""
    if isinstance(body, Whole):
        if len(body.content) > limit:
            raise EntityTooLarge(max_size_allowed=limit)
        return body.content
    if body.length is not None and body.length > limit:
        raise EntityTooLarge(max_size_allowed=limit)
    from objstore_core.base.io import transfers  # noqa: PLC0415  short commands load no metrics

    expected = limit if body.length is None else body.length
    if expected > SMALL and (transfer := transfers.current.get()) is not None:
        await transfer.admit_document(2 * expected)  # the pieces, and then their copy
    gathered: list[bytes] = []
    size = 0
    while piece := await body.read():
        size += len(piece)
        if size > limit:
            raise EntityTooLarge(max_size_allowed=limit)
        gathered.append(piece)
    return b"".join(gathered)
