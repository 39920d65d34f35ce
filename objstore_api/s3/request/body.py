"""Checks the signed payload hash of documents, and of bodies that no operation reads."""

from __future__ import annotations

from hashlib import sha256

from objstore_core.base.errors import XAmzContentSHA256Mismatch
from objstore_core.base.io.incoming import Incoming
from objstore_core.base.io.streams import EMPTY, SMALL, Body


class Hashed:
    """A body whose payload hash is checked when it ends (documents; object payloads are checked
    where they are digested anyway)."""

    __slots__ = ("_body", "_expected", "_hash", "length")

    def __init__(self, body: Body, expected: str) -> None:
        self._body = body
        self._expected = expected
        self._hash = sha256()
        self.length = body.length

    @property
    def trailer(self) -> dict[str, str]:
        return self._body.trailer

    async def read(self) -> bytes:
        piece = await self._body.read()
        if piece:
            self._hash.update(piece)
        else:
            check_payload(self._expected, self._hash.hexdigest())
        return piece


async def unwanted(body: Incoming, expected: str) -> Body:
    """The body of an operation that takes none: read and compared with the hash signed for it.

    `XAmzContentSHA256Mismatch` before anything is done. More than `SMALL` bytes are not read for
    this: the operation, which is the same whatever they are, is done without having looked at them.
    """
    if body.length is not None and body.length > SMALL:
        return body
    digest = sha256()
    while piece := await body.read():
        digest.update(piece)
        if body.received > SMALL:
            return body
    check_payload(expected, digest.hexdigest())
    return EMPTY


def check_payload(expected: str, computed: str) -> None:
    """`XAmzContentSHA256Mismatch` unless the payload is what was signed."""
    if expected != computed:
        raise XAmzContentSHA256Mismatch(
            ClientComputedContentSHA256=expected, S3ComputedContentSHA256=computed
        )
