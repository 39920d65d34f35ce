"""TempAuth: an access key and its secret are exchanged for a token.

A token is not stored. It names its access key, and is signed with that key's secret, so it works on
every host and ends as soon as the key is disabled, deleted or expired.
"""

from __future__ import annotations

import hmac
import re

from objects.metadata.found import Question
from objects.services import admission, logins
from objects.store import Store
from objstore_api.swift.request import ACCOUNT_PREFIX, Request
from objstore_api.swift.response import Response
from objstore_core.base import clock
from objstore_core.base.errors import InvalidAccessKeyId
from objstore_core.tenants.principal import Caller, is_access_key

_TOKEN = re.compile(r"AUTH_tk([0-9a-f]{64})([0-9]{10})(.+)")
_HOST = re.compile(r"[-A-Za-z0-9._:\[\]]+")


async def log_in(request: Request, store: Store) -> Response:
    """The user is an access key id. Clients that need `ACCOUNT:USER` may put anything before it."""
    headers, settings = request.headers, store.config.swift
    user = headers.get("x-auth-user") or headers.get("x-storage-user", "")
    secret = headers.get("x-auth-key") or headers.get("x-storage-pass", "")
    key_id = user.rpartition(":")[2]
    async with logins.audited(store, "swift", key_id, request.peer):
        caller = await find_caller(store, key_id)
        if not hmac.compare_digest(secret.encode("latin-1"), caller.secret.encode()):
            raise InvalidAccessKeyId()
        act_as(request, caller, "REST-HEADER")
        await admission.admit(store, request.who, None)
    now = int(clock.timestamp())
    expires = now + int(settings.token_ttl_s)
    if caller.expires_at is not None:
        expires = min(expires, int(caller.expires_at.timestamp()))
    token = f"AUTH_tk{_signature(caller, expires)}{expires}{caller.key_id}"
    host = headers.get("host", "")
    if not _HOST.fullmatch(host):
        host = f"localhost:{settings.port}"
    origin = settings.url.rstrip("/") or f"{'https' if request.secure else 'http'}://{host}"
    return Response(
        200,
        {
            "x-auth-token": token,
            "x-storage-token": token,
            "x-auth-token-expires": str(expires - now),
            "x-storage-url": f"{origin}/v1/{ACCOUNT_PREFIX}{caller.account_id}",
            "cache-control": "no-store",
        },
    )


async def authenticate(request: Request, store: Store) -> None:
    """A request without a token stays anonymous."""
    token = request.headers.get("x-auth-token") or request.headers.get("x-storage-token")
    if not token:
        return
    parts = _TOKEN.fullmatch(token)
    if parts is None or int(parts[2]) <= clock.timestamp():
        raise InvalidAccessKeyId()
    caller = await find_caller(store, parts[3])
    if not hmac.compare_digest(parts[1], _signature(caller, int(parts[2]))):
        raise InvalidAccessKeyId()
    act_as(request, caller, "REST-HEADER")


async def find_caller(store: Store, access_key: str) -> Caller:
    """Only access keys have a secret; the ids of other credentials must not be accepted."""
    caller = None
    if access_key and is_access_key(access_key):
        caller = (await store.look(Question(access_key))).caller
    if caller is None or not caller.secret:
        raise InvalidAccessKeyId()
    return caller


def act_as(request: Request, caller: Caller, auth_type: str) -> None:
    """`auth_type` is the value of the condition key `s3:authType`."""
    admission.check_standing(caller)
    request.caller, request.who.credential, request.auth_type = caller, caller.key_id, auth_type


def _signature(caller: Caller, expires: int) -> str:
    message = f"swift-token\n{caller.key_id}\n{expires}"
    return hmac.digest(caller.secret.encode(), message.encode(), "sha256").hex()
