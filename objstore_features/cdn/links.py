"""The token of a signed edge URL: `EXPIRES.ISSUED.SIGNER.STORE_MAC.EDGE_MAC`.

The edge checks its MAC before it looks in its cache. The store checks both, and then reads the
object as the signer. The edge cannot compute the store's MAC, so its secret reads nothing new.
"""

from __future__ import annotations

import base64
import re
from typing import NamedTuple
from urllib.parse import quote
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied
from objstore_features.cdn.credentials import Credentials, are_equal, sign

PARAMETER = "objstore-token"
_TOKEN = re.compile(r"([0-9]{1,10})\.([0-9]{1,10})\.([\w-]{2,400})\.[0-9a-f.]{97}", re.ASCII)


class Link(NamedTuple):
    """`signer` is a credential id. Times are seconds since the epoch."""

    signer: str
    issued: int
    expires: int


def target(credentials: Credentials, bucket_id: UUID, host: str, key: str, link: Link) -> str:
    """The path and query of a signed URL."""
    signer = base64.urlsafe_b64encode(link.signer.encode()).decode().rstrip("=")
    claims = f"{link.expires}.{link.issued}.{signer}"
    return f"{_path(key)}?{PARAMETER}={_token(credentials, bucket_id, host, key, claims)}"


def verify(credentials: Credentials, bucket_id: UUID, host: str, key: str, token: str) -> Link:
    """Raises `AccessDenied` unless the store made the token for this object and it is current."""
    parts = _TOKEN.fullmatch(token)
    if parts is None or not are_equal(
        token, _token(credentials, bucket_id, host, key, ".".join(parts.groups()))
    ):
        raise AccessDenied("The link's signature is not valid.")
    expires, issued, signer = parts.groups()
    if clock.timestamp() >= int(expires):
        raise AccessDenied("The link has expired.")
    return Link(base64.urlsafe_b64decode(signer + "==").decode(), int(issued), int(expires))


def _token(credentials: Credentials, bucket_id: UUID, host: str, key: str, claims: str) -> str:
    path = _path(key)
    signed = f"{claims}.{sign(credentials.link_key, bucket_id, host, path, claims)[:32]}"
    return f"{signed}.{sign(credentials.secret, 'link', host, path, signed)}"


def _path(key: str) -> str:
    """Clients resolve `.` and `..` between slashes, unless the slashes are encoded."""
    has_dots = not {".", ".."}.isdisjoint(key.split("/"))
    return "/" + quote(key, safe="" if has_dots else "/")
