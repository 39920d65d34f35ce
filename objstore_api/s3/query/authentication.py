"""Signature Version 4 for the query APIs, in a header or in a presigned URL."""

from __future__ import annotations

from functools import partial
from hashlib import sha256
from urllib.parse import quote

from objects.metadata.found import Question
from objects.services.admission import check_standing
from objects.store import Store
from objstore_api.s3.auth.gate import TOKEN
from objstore_api.s3.request.headers import as_sent
from objstore_api.s3.wire import Call
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    InvalidClientTokenId,
    InvalidToken,
    MissingAuthenticationToken,
    SignatureDoesNotMatch,
)
from objstore_core.base.signing import sigv4, sigv4_claim
from objstore_core.tenants.principal import (
    Caller,
    check_security_token,
    is_access_key,
    signing_credential,
)


async def authenticate(call: Call, store: Store, service: str | None, body: bytes) -> Caller:
    """The signature must cover the body. Any region is accepted, since IAM has none.

    Without a `service`, any is accepted.
    """
    claim = _claim(call, store.config.s3.max_skew_s)
    if service not in (None, claim.service):
        raise SignatureDoesNotMatch(f"The credential must be scoped to the service {service}.")
    if not is_access_key(claim.access_key):
        raise InvalidClientTokenId()
    token = call.headers.get(TOKEN)
    # Kept even if the request is refused, so that the failure is listed for the key's tenant.
    call.found = await store.look(Question(signing_credential(claim.access_key, token)))
    caller = call.found.caller
    if caller is None:
        raise InvalidClientTokenId()
    verify = partial(
        sigv4.verify,
        claim,
        caller.secret,
        method=call.method,
        raw_query=call.raw_query,
        headers=as_sent(call.raw_headers),
        payload_hash=sha256(body).hexdigest(),
    )
    try:
        verify(raw_path=call.raw_path)
    except SignatureDoesNotMatch:
        if service is not None:
            raise
        verify(raw_path=quote(call.raw_path).encode())  # all services but S3 escape it again
    try:
        check_security_token(caller, token)
    except InvalidToken:
        raise InvalidClientTokenId() from None
    return usable(caller)


def usable(caller: Caller | None) -> Caller:
    """`check_standing` with the error codes of IAM."""
    if caller is None or not (caller.enabled and (caller.session or _is_current(caller))):
        raise InvalidClientTokenId()
    check_standing(caller)
    return caller


def _is_current(caller: Caller) -> bool:
    return caller.expires_at is None or clock.now() < caller.expires_at


def _claim(call: Call, max_skew_s: int) -> sigv4_claim.Claim:
    authorization = call.headers.get("authorization", "")
    if authorization.startswith(sigv4_claim.ALGORITHM):
        claim = sigv4_claim.parse_authorization(authorization)
        date = call.headers.get("x-amz-date") or call.headers.get("date", "")
        claim.timestamp = sigv4_claim.timestamp_of_date(date) or ""
    elif "X-Amz-Signature" in call.query:
        claim = sigv4_claim.parse_query(call.query)
    else:
        raise MissingAuthenticationToken(f"Sign the request with {sigv4_claim.ALGORITHM}.")
    signed_at = sigv4_claim.parse_timestamp(claim.timestamp)
    if signed_at is None or claim.day != claim.timestamp[:8]:
        raise SignatureDoesNotMatch("The request needs an X-Amz-Date of its credential's day.")
    valid_s = max_skew_s if claim.expires_s is None else min(claim.expires_s, max_skew_s)
    if not -max_skew_s <= clock.timestamp() - signed_at <= valid_s:
        raise SignatureDoesNotMatch("The signature has expired, or the client's clock is wrong.")
    if "host" not in claim.signed_headers.split(";"):
        raise AccessDenied("The Host header must be signed.")
    return claim
