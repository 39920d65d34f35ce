"""What is kept about a failed request, so that an admin can see why it failed.

An explanation may have the `caller`, the fields of `Decision.describe`, and for a wrong signature
the `canonical_request` and `string_to_sign` that the server computed.
"""

from __future__ import annotations

from typing import Any

from objstore_core.base import clock
from objstore_core.base.errors import StoreError
from objstore_core.base.signing.comparison import redact
from objstore_core.tenants.principal import Caller

MAX_SIGNED_TEXT_LENGTH = 8192

_SIGNED_TEXTS = {"canonical_request": "CanonicalRequest", "string_to_sign": "StringToSign"}
_TIMES = ("RequestTime", "Expires", "ServerTime")


def explain(
    error: StoreError, caller: Caller | None, claimed: Caller | None = None
) -> dict[str, Any]:
    """`claimed` is the owner of the key that the request named, if it was not authenticated."""
    explanation: dict[str, Any] = dict(error.denial or {})
    if caller is not None:
        explanation["caller"] = caller.describe()
    elif claimed is not None:
        explanation |= {"caller": claimed.describe(), "is_unverified": True}
        if not claimed.enabled:
            explanation["reason"] = "The key is disabled."
        elif claimed.expires_at is not None and claimed.expires_at <= clock.now():
            explanation["reason"] = "The key has expired."
    for name, element in _SIGNED_TEXTS.items():
        if 0 < len(text := str(error.details.get(element, ""))) <= MAX_SIGNED_TEXT_LENGTH:
            explanation[name] = redact(text)
    if times := {name: str(error.details[name])[:40] for name in _TIMES if name in error.details}:
        explanation["times"] = times
    return explanation
