"""OAuth's client credentials, which are an access key and its secret, and Signature Version 4.

A token is not stored. It is signed with its key's secret, and ends when that key does.
"""

from __future__ import annotations

import base64
import hmac
import re
from typing import Any
from urllib.parse import parse_qsl, unquote_plus

from objects.metadata.found import Question
from objects.services import logins
from objects.store import Store
from objstore_api.s3.query import authentication as signatures
from objstore_api.s3.wire import Call
from objstore_core.base import clock, request_context
from objstore_core.base.errors import InvalidArgument, NotAuthorized, StoreError
from objstore_core.base.observability import metrics
from objstore_core.tenants.principal import Caller, is_access_key

TOKEN_LIFETIME_S = 3600
_BEARER = re.compile(r"(?i:bearer) +([0-9a-f]{64})-([0-9]{10})-((?:[0-9a-f]{2})+)")
# An exchange needs the secret too, so that a leaked token cannot be renewed.
_GRANTS = ("client_credentials", "urn:ietf:params:oauth:grant-type:token-exchange")


async def authenticate(call: Call, store: Store, body: bytes, *, is_log_in: bool) -> Caller:
    """Every refusal is a 401, on which clients fetch a new token."""
    call.auth_type = "REST-HEADER"
    try:
        if is_log_in:
            caller = await _by_secret(call, store, body)
        elif token := _BEARER.fullmatch(call.headers.get("authorization", "")):
            caller = await _find(store, bytes.fromhex(token[3]).decode(errors="replace"))
            is_signed = hmac.compare_digest(token[1], _signature(caller, int(token[2])))
            if not is_signed or int(token[2]) <= clock.timestamp():
                raise NotAuthorized("The token is invalid or has expired.")
        elif call.headers.get("authorization", "").startswith("AWS4"):
            caller = await signatures.authenticate(call, store, None, body)
            call.signature_version = "AWS4-HMAC-SHA256"
        else:
            raise NotAuthorized()
        call.caller = signatures.usable(caller)
    except StoreError as error:
        if error.status >= 500 or isinstance(error, InvalidArgument):
            raise
        metrics.auth_failure.add()
        raise NotAuthorized(error.message) from None
    metrics.auth_success.add()
    if context := request_context.current.get():
        context.principal, context.operation = caller.key_id, call.operation.name
    return caller


def new_token(caller: Caller) -> dict[str, Any]:
    """An `OAuthTokenResponse`."""
    expires = int(clock.timestamp()) + TOKEN_LIFETIME_S
    return {
        "access_token": f"{_signature(caller, expires)}-{expires}-{caller.key_id.encode().hex()}",
        "token_type": "bearer",
        "expires_in": TOKEN_LIFETIME_S,
        "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
    }


async def _by_secret(call: Call, store: Store, body: bytes) -> Caller:
    form = dict(parse_qsl(body.decode(errors="replace")))
    if form.get("grant_type") not in _GRANTS:
        raise InvalidArgument("Use client_credentials.", oauth="unsupported_grant_type")
    key, secret = form.get("client_id", ""), form.get("client_secret", "")
    scheme, _, basic = call.headers.get("authorization", "").partition(" ")
    if scheme.lower() == "basic" and not secret:
        try:
            key, _, secret = base64.b64decode(basic).decode().partition(":")
        except ValueError:
            raise NotAuthorized() from None
    async with logins.audited(store, "iceberg", key, call.peer):
        caller = await _find(store, key)
        # Clients differ in whether they escape the secret, in the form and in the header.
        for spelling in (secret, unquote_plus(secret), secret.replace(" ", "+")):
            if hmac.compare_digest(spelling.encode(), caller.secret.encode()):
                return signatures.usable(caller)
        raise _wrong_key()


async def _find(store: Store, key: str) -> Caller:
    caller = (await store.look(Question(key))).caller if key and is_access_key(key) else None
    if caller is None or not caller.secret:
        raise _wrong_key()
    return caller


def _wrong_key() -> NotAuthorized:
    return NotAuthorized("The access key or its secret is wrong.")


def _signature(caller: Caller, expires: int) -> str:
    message = f"iceberg-token\n{caller.key_id}\n{expires}"
    return hmac.digest(caller.secret.encode(), message.encode(), "sha256").hex()
