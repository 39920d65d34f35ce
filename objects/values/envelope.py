"""The encryption that a write asks for, and the envelope that is stored with a version. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from objstore_core.base.errors import BadFormat

FORMAT = 1
SSE_C = "SSE-C"


@dataclass(frozen=True, slots=True)
class EncryptionRequest:
    """`mode` is SSE_S3, SSE_KMS or SSE_C, once `check_object` has passed it."""

    mode: str
    key_id: str | None = None
    context: str | None = None
    bucket_key: bool = False
    customer_key: bytes | None = field(default=None, repr=False)
    customer_algorithm: str = SSE_S3


class Envelope(NamedTuple):
    mode: str
    id: str
    wrapped: str
    key: str = ""
    key_version: int = 0
    key_id: str | None = None
    context: str | None = None
    bucket_key: bool = False
    multipart: bool = False
    stored_size: int = 0

    @classmethod
    def from_json(cls, stored: dict[str, Any] | None) -> Envelope | None:
        if not stored:
            return None
        fields = dict(stored)
        if fields.pop("format", None) != FORMAT:
            raise BadFormat("The object's encryption format is newer than this release.")
        return cls(**fields)

    def to_json(self) -> dict[str, Any]:
        return {"format": FORMAT} | {name: value for name, value in self._asdict().items() if value}

    @property
    def has_opaque_etag(self) -> bool:
        return self.mode in (SSE_KMS, SSE_C)

    def as_request(self) -> EncryptionRequest:
        """The same protection for another object. For SSE-C it lacks the customer's key."""
        return EncryptionRequest(self.mode, self.key_id, self.context, self.bucket_key)
