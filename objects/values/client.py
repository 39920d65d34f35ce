"""What a request says about its connection."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Protocol


class Client(Protocol):
    """An HTTP request, with S3's names for its lower-case headers and its query parameters."""

    peer: str
    secure: bool
    headers: dict[str, str]
    query: dict[str, str]
    auth_type: str | None
    signature_version: str | None


@dataclass(kw_only=True, slots=True)
class ClientInfo:
    """A `Client` for APIs other than S3."""

    peer: str = ""
    secure: bool = False
    auth_type: str | None = None
    signature_version: str | None = None
    headers: dict[str, str] = field(default_factory=dict)
    query: dict[str, str] = field(default_factory=dict)
