"""What a request says about its connection."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Protocol

MFA_HEADER = "x-amz-mfa"


class Client(Protocol):
    """An HTTP request, with lower-case header names. None means that a fact is not known."""

    peer: str
    secure: bool
    headers: dict[str, str]
    tls_version: str | None
    auth_type: str | None
    signature_version: str | None
    signature_age_ms: int | None
    # What a verified signature covers in place of the body: its SHA-256, or a constant.
    payload_hash: str | None


@dataclass(kw_only=True, slots=True)
class ClientInfo:
    """A `Client` for APIs other than S3."""

    peer: str = ""
    secure: bool = False
    headers: dict[str, str] = field(default_factory=dict)
    tls_version: str | None = None
    auth_type: str | None = None
    signature_version: str | None = None
    signature_age_ms: int | None = None
    payload_hash: str | None = None
