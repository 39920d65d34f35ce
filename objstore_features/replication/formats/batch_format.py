"""Version 3 of the protocol: the bodies of several replica requests in one, and its response.

See docs/formats/replication.md. The signature covers the index, which has each item's key and the
digest of its manifest, so an item is protected exactly like a request of its own.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Annotated, Literal, NamedTuple

import msgspec
from msgspec import Meta

from objstore_core.base.errors import BadDigest, IncompleteBody, InvalidArgument, StoreError
from objstore_core.base.io.streams import Body, read_all

MAX_ITEMS = 64
MAX_BODY_BYTES = 2 << 20
_MAX_MESSAGE_CHARACTERS = 500


class Item(NamedTuple):
    """The key, signed digest and body that a request for this change alone would have."""

    key: str
    manifest_sha256: str
    body: bytes


class Result(msgspec.Struct, omit_defaults=True):
    """The status, and the error if any, with which a request for one item would be answered."""

    status: Annotated[int, Meta(ge=200, le=599)]
    code: str = ""
    message: str = ""

    @classmethod
    def of(cls, error: StoreError | None) -> Result:
        """As in an error document, an internal error appears only as its public counterpart."""
        if error is None:
            return cls(200)
        public = error.public
        message = error.message if public is type(error) else public.says
        return cls(public.status, public.code, message[:_MAX_MESSAGE_CHARACTERS])


class Response(msgspec.Struct):
    """One result for each item, in the order of the index."""

    results: list[Result]


class _Entry(msgspec.Struct, forbid_unknown_fields=True):
    key: Annotated[str, Meta(min_length=1)]
    manifest_sha256: str
    length: Annotated[int, Meta(ge=0)]


class _Index(msgspec.Struct, forbid_unknown_fields=True):
    version: Literal[3]
    items: Annotated[list[_Entry], Meta(min_length=1, max_length=MAX_ITEMS)]


def encode(items: Sequence[Item]) -> tuple[str, bytes]:
    """The digest to sign, and the request's body."""
    entries = [_Entry(item.key, item.manifest_sha256, len(item.body)) for item in items]
    index = msgspec.json.encode(_Index(3, entries))
    body = b"".join((len(index).to_bytes(4), index, *(item.body for item in items)))
    return hashlib.sha256(index).hexdigest(), body


async def decode(body: Body, index_sha256: str) -> list[Item]:
    """Read and split a batch. The items' own bodies are left for `framing.decode` to check."""
    if body.length is None or body.length > MAX_BODY_BYTES:
        raise InvalidArgument(f"A batch needs a Content-Length of at most {MAX_BODY_BYTES}.")
    data = await read_all(body, MAX_BODY_BYTES)
    offset = 4 + int.from_bytes(data[:4])
    if hashlib.sha256(data[4:offset]).hexdigest() != index_sha256:
        raise BadDigest("The batch's index is not the one that was signed.")
    try:
        index = msgspec.json.decode(data[4:offset], type=_Index)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise InvalidArgument(f"The batch's index is not valid: {error}.") from None
    # Items are applied concurrently, so two changes of one key would have no order.
    if len({entry.key for entry in index.items}) != len(index.items):
        raise InvalidArgument("A key may appear only once in a batch.")
    if offset + sum(entry.length for entry in index.items) != len(data):
        raise IncompleteBody()
    items = []
    for entry in index.items:
        items.append(Item(entry.key, entry.manifest_sha256, data[offset : offset + entry.length]))
        offset += entry.length
    return items
