"""What is sent of a version besides its bytes. See docs/formats/replication.md."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Literal
from uuid import UUID

import msgspec
from msgspec import Meta

from core.errors import InvalidArgument
from core.hashing.checksums import ALGORITHMS

PROTOCOL = 1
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

    def __post_init__(self) -> None:
        if self.identity.int == 0:
            raise ValueError("identity must not be nil")
        if self.action != "delete" and (not self.last_modified or self.last_modified.microsecond):
            raise ValueError("last_modified must be a whole second")
        if self.is_marker and (self.size or self.parts):
            raise ValueError("a delete marker has no bytes")
        if self.parts and sum(size for _, size, _ in self.parts) != self.size:
            raise ValueError("the sizes of the parts must add up to size")
        if self.checksums and self.checksums.algorithm not in ALGORITHMS:
            raise ValueError("the checksum's algorithm is unknown")

    @property
    def body_bytes(self) -> int:
        return self.size if self.action == "put" else 0


def parse_manifest(text: bytes) -> Manifest:
    try:
        return msgspec.json.decode(text, type=Manifest)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise InvalidArgument(f"The replica's manifest is not valid: {error}.") from None
