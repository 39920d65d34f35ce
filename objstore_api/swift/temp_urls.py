"""Temporary URLs. One acts as the access key that set the key it is signed with."""

from __future__ import annotations

import base64
import hmac
import re
from datetime import UTC, datetime
from ipaddress import ip_address, ip_network
from urllib.parse import quote

from objects.services.containers import accounts
from objects.store import Store
from objects.values.conditions import http_date
from objstore_api.swift import tokens
from objstore_api.swift.request import Request
from objstore_api.swift.response import Response
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument

METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")
DIGESTS = {40: "sha1", 64: "sha256", 128: "sha512"}

# Each of these would reach objects other than the one that was signed for.
_FORBIDDEN_HEADERS = ("x-object-manifest", "x-copy-from")
_HEX = re.compile(r"[0-9a-f]+")


def is_signed(request: Request) -> bool:
    return "temp_url_sig" in request.query or "temp_url_expires" in request.query


async def authenticate(request: Request, store: Store) -> None:
    """`request.bucket` is empty if the container does not exist."""
    request.is_temp_url = True
    if request.tenant_id is None or not request.key or request.method not in METHODS:
        raise _invalid()
    try:
        digest, signature = _signature(request.query.get("temp_url_sig", ""))
        messages = _messages(request)
    except ValueError:
        raise _invalid() from None
    for key in await accounts.signing_keys(store, request.tenant_id, request.bucket):
        if any(
            hmac.compare_digest(signature, hmac.digest(key.secret, one, digest)) for one in messages
        ):
            caller = await tokens.find_caller(store, key.credential)
            tokens.act_as(request, caller, "REST-QUERY-STRING")
            request.who.confined_to = key.confined_to
            _refuse_other_objects(request)
            return
    raise _invalid()


def finish(request: Request, response: Response) -> None:
    """Hide private metadata, and offer the object as a download unless `inline` is given."""
    headers, query = response.headers, request.query
    for name in [name for name in headers if name.startswith("x-object-meta-")]:
        if not name.startswith("x-object-meta-public-"):
            del headers[name]
    if request.method not in ("GET", "HEAD") or response.status >= 300:
        return
    kind, filename = "inline" if "inline" in query else "attachment", query.get("filename")
    if filename:
        headers["content-disposition"] = _disposition(kind, filename)
    elif kind == "inline":
        headers["content-disposition"] = kind
    else:
        filename = request.key.rstrip("/").rpartition("/")[2]
        headers.setdefault("content-disposition", _disposition(kind, filename))
    headers["expires"] = http_date(datetime.fromtimestamp(_expires(request), UTC))


def _invalid() -> AccessDenied:
    return AccessDenied("Temp URL invalid")


def _disposition(kind: str, filename: str) -> str:
    return f"{kind}; filename=\"{quote(filename, safe=' /')}\"; filename*=UTF-8''{quote(filename)}"


def _signature(text: str) -> tuple[str, bytes]:
    """Hex, whose length tells the digest, or `DIGEST:BASE64` in either alphabet."""
    if _HEX.fullmatch(text) and len(text) in DIGESTS:
        return DIGESTS[len(text)], bytes.fromhex(text)
    digest, _, encoded = text.partition(":")
    if digest not in DIGESTS.values():
        raise ValueError(digest)
    return digest, base64.urlsafe_b64decode(encoded.replace(" ", "+") + "==")


def _expires(request: Request) -> int:
    text = request.query.get("temp_url_expires", "")
    if text.isdecimal() and len(text) <= 11:
        return int(text)
    return int(datetime.strptime(text, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC).timestamp())


def _messages(request: Request) -> list[bytes]:
    """What may have been signed. `ValueError` if the URL does not apply to this request."""
    expires, path, start = _expires(request), request.path, ""
    if expires <= clock.timestamp():
        raise ValueError("expired")
    if (prefix := request.query.get("temp_url_prefix")) is not None:
        if not request.key.startswith(prefix):
            raise ValueError("another prefix")
        path = f"prefix:{path.removesuffix(request.key)}{prefix}"
    if (addresses := request.query.get("temp_url_ip_range")) is not None:
        if ip_address(request.peer) not in ip_network(addresses, strict=False):
            raise ValueError("another address")
        start = f"ip={addresses}\n"
    methods = ("HEAD", "GET", "PUT", "POST") if request.method == "HEAD" else (request.method,)
    return [f"{start}{method}\n{expires}\n{path}".encode() for method in methods]


def _refuse_other_objects(request: Request) -> None:
    if request.method in ("GET", "HEAD"):
        return
    for name in (*_FORBIDDEN_HEADERS, "multipart-manifest", "bulk-delete"):
        if name in request.headers or name in request.query:
            raise InvalidArgument(f"A temporary URL cannot be used with {name}.")
