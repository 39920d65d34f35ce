"""Temporary credentials for the files of one Iceberg table.

Every load of a table issues them, so they are not stored. Their id, which is also their session
token, has the form `session:table:SIGNATURE:CLAIMS:SOURCE`. They end with the source credential.
"""

from __future__ import annotations

import base64
import copy
import hmac
from datetime import UTC, datetime
from typing import NamedTuple

import orjson

from objstore_core.base import clock, crypto, namespace
from objstore_core.tenants.policy.statements import Policy
from objstore_core.tenants.principal import (
    TABLE_CREDENTIAL,
    Caller,
    Session,
    TableScope,
    digest_of_token,
)

LIFETIME_S = 3600
# Loads within this time get the same credentials, which gateways have cached.
_REUSE_S = 300
_NOTHING = Policy([])


class TableCredentials(NamedTuple):
    access_key: str
    secret: str
    token: str
    expires: int


def issue(source: Caller, scope: TableScope) -> TableCredentials:
    """They allow nothing that the source's policies do not allow at the time of each use."""
    expires = int(clock.timestamp()) // _REUSE_S * _REUSE_S + LIFETIME_S
    if source.expires_at is not None:
        expires = min(expires, int(source.expires_at.timestamp()))
    claims = base64.urlsafe_b64encode(orjson.dumps([*scope, expires])).decode().rstrip("=")
    return TableCredentials(*_signed(_keys()[0], source, claims), expires)


def source_of(credential: str) -> str:
    """The credential whose row stands behind this one, which is usually itself."""
    return credential.split(":", 4)[-1] if credential.startswith(TABLE_CREDENTIAL) else credential


def narrow(source: Caller, credential: str) -> Caller | None:
    """The caller of `credential`, given that of its source. None if it is forged."""
    if not credential.startswith(TABLE_CREDENTIAL):
        return source
    claims = f"{credential}:".split(":")[3]
    for key in _keys():
        access_key, secret, token = _signed(key, source, claims)
        if hmac.compare_digest(token.encode(), credential.encode()):
            break
    else:
        return None
    *scope, expires = orjson.loads(base64.urlsafe_b64decode(claims + "=="))
    caller, until = copy.copy(source), datetime.fromtimestamp(expires, UTC)
    caller.key_id, caller.secret, caller.table = token, secret, (TableScope(*scope), source)
    caller.expires_at = min(until, source.expires_at or until)
    # To all but the evaluator of S3 requests, this is a session without any right.
    caller.is_root = caller.is_unrestricted = caller.has_full_policy = False
    caller.policy = caller.iam_policy = caller.key_policy = _NOTHING
    caller.session = Session(
        access_key=access_key,
        token_digest=digest_of_token(token),
        name=source.session.name if source.session else None,
        issued_at=datetime.fromtimestamp(expires - LIFETIME_S, UTC),
        policy=_NOTHING,
        claims={},
    )
    return caller


def _signed(key: bytes, source: Caller, claims: str) -> tuple[str, str, str]:
    """The access key, the secret and the token."""
    message = orjson.dumps(["table-credentials", source.key_id, source.secret, claims])
    digest = hmac.digest(key, message, "sha512")
    return (
        "ASIA" + base64.b32encode(digest[:10]).decode(),
        digest[32:].hex(),
        f"{TABLE_CREDENTIAL}{digest[:16].hex()}:{claims}:{source.key_id}",
    )


def _keys() -> list[bytes]:
    """The key that signs, and then those that another host may just have used."""
    if namespace.shared is not None:
        return [namespace.shared.signing_key]
    return [crypto.master_keys().current, *crypto.recent_master_keys(LIFETIME_S)]
