"""Presigned S3 URLs for API tokens and console users.

A URL names the credential that asked for it, so the gateway applies that credential's scope,
policies and revocation at each use. Its secret derives from the master key and is never shown.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache
from urllib.parse import quote, urlencode

from django.http.request import split_domain_port

from objects.access.authorization import authorize
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.store import Store
from objects.values import wire
from objstore_core.base import clock, crypto, namespace
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants.principal import SYSTEM, Caller, is_access_key

MAX_EXPIRES_S = 604_800
OPERATIONS = {
    "GET": "GetObject",
    "HEAD": "HeadObject",
    "PUT": "PutObject",
    "DELETE": "DeleteObject",
}


@dataclass(frozen=True, slots=True)
class PresignedUrl:
    """`headers` must be sent with the request."""

    url: str
    method: str
    expires_at: datetime
    headers: Mapping[str, str]


async def presign(
    store: Store,
    who: Requester,
    method: str,
    bucket: str,
    key: str,
    *,
    endpoint: str,
    expires_s: int,
    version_id: str | None = None,
    content_type: str | None = None,
) -> PresignedUrl:
    """Sign a request that the requester could make now."""
    query, headers = {}, {}
    if version_id is not None:
        if method == "PUT":
            raise InvalidArgument("A PUT cannot name a version.", argument_name="version_id")
        if not wire.is_alias(version_id):
            wire.version_id(version_id)
        query = {"versionId": version_id}
    if content_type is not None:
        if method != "PUT":
            raise InvalidArgument("Only a PUT has a content type.", argument_name="content_type")
        headers = {"content-type": content_type}
    parameters = Parameters(version_id=version_id)
    found = await authorize(store, who, OPERATIONS[method], bucket, key, parameters)
    return sign(found, method, key, endpoint, expires_s, query, headers)


def sign(
    found: Found,
    method: str,
    key: str,
    endpoint: str,
    expires_s: int,
    query: Mapping[str, str],
    headers: Mapping[str, str],
) -> PresignedUrl:
    """Sign as `found.caller`, for no longer than that credential lasts."""
    caller, now = found.caller, clock.now().replace(microsecond=0)
    assert found.bucket is not None
    if caller is None or caller is SYSTEM:
        raise AccessDenied("Presigning needs a user's credential.")
    if not 1 <= expires_s <= MAX_EXPIRES_S:
        raise InvalidArgument(f"A URL lasts 1 to {MAX_EXPIRES_S} seconds.", argument_name="expires")
    if caller.expires_at is not None:
        expires_s = max(1, min(expires_s, int((caller.expires_at - now).total_seconds())))
    url = f"{endpoint}/{found.bucket.name}/{quote(key)}?{urlencode(query, quote_via=quote)}"
    signer = Signer(caller.key_id, signing_secret(caller), config().s3.region)
    signed = signer.presign(method, url, expires_s=expires_s, headers=headers, now=now)
    return PresignedUrl(signed, method, now + timedelta(seconds=expires_s), headers)


def public_endpoint(console_host: str) -> str:
    """The S3 API's origin. On a wildcard address, the host by which the console was reached."""
    if (request := namespace.forwarded.get()) is not None and request.s3_endpoint:
        return request.s3_endpoint
    s3 = config().s3
    host = console_host if s3.host in ("", "0.0.0.0", "::") else s3.host
    if ":" in host and not host.startswith("["):
        host = f"[{host}]"
    origin = s3.url or f"{'https' if config().tls.cert_file else 'http'}://{host}:{s3.port}"
    # Clients normalize the Host header, which is signed.
    origin = origin.lower().rstrip("/")
    return origin.removesuffix(":443" if origin.startswith("https:") else ":80")


def endpoint_for(host_header: str) -> str:
    return public_endpoint(split_domain_port(host_header)[0])


def signing_secret(caller: Caller) -> str:
    if is_access_key(caller.key_id):
        return caller.secret
    shared = namespace.shared
    return _derived_secret(shared.signing_key if shared else crypto.master_keys().current, caller)


def other_signing_secrets(caller: Caller) -> list[str]:
    """What else may have signed a valid URL, around a rotation of the master key or a join."""
    if is_access_key(caller.key_id):
        return []
    current = crypto.master_keys().current
    return [
        _derived_secret(secret, caller)
        for secret in crypto.recent_master_keys(MAX_EXPIRES_S)
        if namespace.shared or secret != current
    ]


def _derived_secret(master_key: bytes, caller: Caller) -> str:
    return hmac.digest(_presigning_key(master_key), caller.key_id.encode(), "sha256").hex()


@lru_cache(maxsize=8)
def _presigning_key(master_key: bytes) -> bytes:
    return hmac.digest(master_key, b"presigned-url", "sha256")
