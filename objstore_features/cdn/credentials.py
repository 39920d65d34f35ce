"""A CDN's secrets, and what is derived from them."""

from __future__ import annotations

import hmac
import json
from dataclasses import asdict, dataclass
from uuid import UUID

from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.keyring import keyring
from objstore_features.cdn.models import Cdn

# The kinds whose shipped configuration checks signed URLs before it looks in its cache.
SELF_HOSTED = frozenset({"varnish", "nginx"})
_SECRET = sealed_column(Cdn, "secret")


@dataclass(frozen=True, kw_only=True, repr=False)
class Credentials:
    """The edge shares `secret`. Only the store has `link_key`. The rest is for a provider's API."""

    secret: str
    link_key: str
    api_token: str = ""
    api_key_id: str = ""

    def seal(self, cdn_id: UUID) -> bytes:
        """The stored form, encrypted under the master key."""
        return keyring().seal_column(_SECRET, json.dumps(asdict(self)), cdn_id)

    @classmethod
    def open(cls, cdn_id: UUID, sealed: bytes) -> Credentials:
        """The inverse of `seal`."""
        return cls(**json.loads(keyring().open_column(_SECRET, sealed, cdn_id)))

    def origin_token(self, kind: str) -> str:
        """What the edge sends to the store. It is derived where the edge can compute an HMAC."""
        return sign(self.secret, "origin") if kind in SELF_HOSTED else self.secret


def sign(key: str, *parts: object) -> str:
    """The HMAC-SHA256, in hex, of the parts joined by spaces."""
    return hmac.digest(key.encode(), " ".join(map(str, parts)).encode(), "sha256").hex()


def are_equal(given: str, expected: str) -> bool:
    """Compare in constant time. `given` may hold any characters."""
    return hmac.compare_digest(given.encode(), expected.encode())
