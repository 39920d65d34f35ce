"""What is sent of a version besides its bytes. See docs/formats/replication.md."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Literal
from uuid import UUID

import msgspec
from msgspec import Meta

from objects.values.chunks import PIECE_BYTES, stored_size
from objects.values.envelope import SSE_C
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.hashing.checksums import ALGORITHMS

# Version 1 senders require exactly this, so later versions are listed in a header of their own.
PROTOCOL = 1
VERSIONS_HEADER, VERSIONS = "x-objstore-replication-versions", "1, 2, 3"
HISTORY_HEADER = "x-objstore-replication-history"
# Query parameters that ask for that header, and for `Entry.amendments`.
WITH_HISTORY, WITH_AMENDMENTS = "history", "amendments"
SUBRESOURCE = "objstore-replica"
DIGEST_HEADER = "x-amz-objstore-manifest-sha256"
MAX_MANIFEST_BYTES = 2 << 20

_Size = Annotated[int, Meta(ge=0, le=50 << 40)]
_Time = Annotated[datetime, Meta(tz=True)]
_Digest = Annotated[str, Meta(pattern=r"\A[-+/=A-Za-z0-9]{0,128}\Z")]
_Part = tuple[Annotated[int, Meta(ge=1, le=10_000)], _Size, _Digest | None]


class Checksum(msgspec.Struct):
    algorithm: str
    type: Literal["FULL_OBJECT", "COMPOSITE"]
    value: _Digest


class Encryption(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """An SSE-C object travels as it is stored, with its envelope. Others travel as plaintext."""

    mode: Literal["AES256", "aws:kms", "SSE-C"]
    key_id: str | None = None
    context: str | None = None
    # The rule's key, which comes before the destination's default and `key_id`.
    replica_key_id: str | None = None
    id: Annotated[str, Meta(pattern=r"\A[0-9a-f]{32}\Z")] | None = None
    wrapped: Annotated[str, Meta(pattern=r"\A[+/A-Za-z0-9]{80}\Z")] | None = None
    multipart: bool = False

    def __post_init__(self) -> None:
        if self.mode == SSE_C and not (self.id and self.wrapped):
            raise ValueError("SSE-C needs id and wrapped")


class ObjectLock(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """The fields are the version's columns."""

    lock_mode: Literal["GOVERNANCE", "COMPLIANCE"] | None = None
    lock_until: _Time | None = None
    lock_hold: bool = False
    hold_changed_at: _Time | None = None

    def __post_init__(self) -> None:
        if (self.lock_mode is None) != (self.lock_until is None):
            raise ValueError("lock_mode and lock_until come together")
        if self.lock_until and not 1970 < self.lock_until.year < 9999:
            raise ValueError("lock_until is out of range")


class Piece(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Version 2: one piece of a large put. Without `offset` it asks how much has arrived."""

    # Of every piece but the last. It holds whole chunks of an encrypted stream.
    size: Annotated[int, Meta(ge=PIECE_BYTES, le=8 << 30, multiple_of=PIECE_BYTES)]
    offset: Annotated[int, Meta(ge=0)] | None = None


class Progress(msgspec.Struct, kw_only=True):
    """Version 2: the answer to a request with a piece."""

    received: Annotated[int, Meta(ge=0)]
    is_complete: bool = False


class Manifest(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """A delete has only `action` and `identity`."""

    action: Literal["put", "amend", "delete"]
    identity: UUID
    force: bool = False
    last_modified: _Time | None = None
    ordinal: Annotated[int, Meta(ge=0, le=2**53)] = 0
    is_marker: bool = False
    is_null: bool = False
    size: _Size = 0
    etag: _Digest = ""
    checksums: Checksum | None = None
    parts: Annotated[list[_Part], Meta(min_length=1, max_length=10_000)] | None = None
    headers: dict[str, str] = {}
    metadata: dict[str, str] = {}
    tags: dict[str, str] = {}
    acl: str | None = None
    storage_class: str = "STANDARD"
    amended_at: _Time | None = None
    encryption: Encryption | None = None
    lock: ObjectLock | None = None
    piece: Piece | None = None

    def __post_init__(self) -> None:
        if self.identity.int == 0:
            raise ValueError("identity must not be nil")
        if self.action != "delete" and (not self.last_modified or self.last_modified.microsecond):
            raise ValueError("last_modified must be a whole second")
        if self.is_marker and (self.size or self.parts):
            raise ValueError("a delete marker has no bytes")
        if self.is_marker and (self.encryption or self.lock):
            raise ValueError("a delete marker is neither encrypted nor locked")
        if self.encryption and self.encryption.multipart and not self.parts:
            raise ValueError("multipart encryption needs parts")
        if self.parts and sum(size for _, size, _ in self.parts) != self.size:
            raise ValueError("the sizes of the parts must add up to size")
        if self.checksums and self.checksums.algorithm not in ALGORITHMS:
            raise ValueError("the checksum's algorithm is unknown")
        if self.piece is not None:
            offset = self.piece.offset or 0
            if offset % self.piece.size or offset >= self.body_bytes:
                raise ValueError("the piece must be one of a put's bytes")
            if self.body_bytes > 10_000 * self.piece.size:
                raise ValueError("a put has at most 10,000 pieces")

    @property
    def request_bytes(self) -> int:
        """How many of the version's bytes follow this manifest."""
        if self.piece is None:
            return self.body_bytes
        if self.piece.offset is None:
            return 0
        return min(self.piece.size, self.body_bytes - self.piece.offset)

    @property
    def body_bytes(self) -> int:
        if self.action != "put":
            return 0
        if self.encryption is None or self.encryption.mode != SSE_C:
            return self.size
        if self.encryption.multipart:
            return sum(stored_size(size) for _, size, _ in self.parts or ())
        return stored_size(self.size)


def parse_manifest(text: bytes) -> Manifest:
    try:
        return msgspec.json.decode(text, type=Manifest)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise InvalidArgument(f"The replica's manifest is not valid: {error}.") from None
