"""Verifies the tokens of the OIDC issuers that the operator allows.

Nothing is fetched for any other issuer, and redirects are not followed.
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from time import monotonic
from typing import Any, TypeVar
from urllib.parse import urlsplit

import requests
from joserfc import jws, jwt
from joserfc.errors import ExpiredTokenError, InvalidKeyIdError, JoseError
from joserfc.jwk import KeySet

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    ExpiredTokenException,
    IDPCommunicationError,
    InvalidIdentityToken,
)
from objstore_core.base.io import deadline
from objstore_core.base.outbound import for_requests
from objstore_core.tenants.iam import limits

log = logging.getLogger("tenants.iam.oidc")

T = TypeVar("T")

# For the whole exchange of one request.
TIMEOUT_S = 5
MAX_TOKEN_LENGTH = 20_000
MAX_DOCUMENT_BYTES = 1 << 20
# A key that the issuer has withdrawn is accepted for at most this long.
KEYS_MAX_AGE_S = 300
# Anyone can present an unknown key id, so that must not cause a request each time.
REFETCH_AFTER_S = 10
LEEWAY_S = 60
ALGORITHMS = [f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)]

_MALFORMED = (JoseError, ValueError, TypeError, KeyError, AttributeError, RecursionError)
FETCH_ERRORS = (requests.RequestException, OSError, *_MALFORMED)


@dataclass(frozen=True)
class Discovery:
    metadata: Mapping[str, Any]
    keys: KeySet
    fetched_at: float


@dataclass
class _Issuer:
    lock: threading.Lock = field(default_factory=threading.Lock)
    discovery: Discovery | None = None
    tried_at: float = float("-inf")


# Bounded by the setting and the identity sources.
_issuers: dict[str, _Issuer] = {}


def unverified_claims(token: str) -> dict[str, Any]:
    """What a token says. Nothing is fetched or verified."""
    token = _cleaned(token)
    if len(token) > MAX_TOKEN_LENGTH:
        raise InvalidIdentityToken(f"A token has at most {MAX_TOKEN_LENGTH} characters.")
    try:
        return {**json.loads(jws.extract_compact(token.encode(), registry=_registry()).payload)}
    except _MALFORMED:
        raise InvalidIdentityToken() from None


def issuer_of(token: str) -> str:
    """The allowed issuer that a token claims to be from. Nothing is fetched or verified."""
    try:
        issuer = unverified_claims(token)["iss"]
        if not config().oidc.allows(issuer):
            raise InvalidIdentityToken("The operator does not allow this issuer.")
        return str(issuer.rstrip("/"))
    except _MALFORMED:
        raise InvalidIdentityToken() from None


def verify(token: str) -> dict[str, Any]:
    """The claims of a signed, current token. Its audience is for the caller to check.

    An e-mail address is left out unless the issuer has verified it.
    """
    return verify_with(token, partial(discover, issuer_of(token)))


def verify_with(token: str, discovery: Callable[..., Discovery]) -> dict[str, Any]:
    """`verify` with the keys of `discovery`, which takes `max_age_s`. The issuer is not checked."""
    token = _cleaned(token)
    try:
        registry = _registry()
        try:
            claims = jwt.decode(token, discovery().keys, registry=registry).claims
        except InvalidKeyIdError:
            keys = discovery(max_age_s=REFETCH_AFTER_S).keys
            claims = jwt.decode(token, keys, registry=registry).claims
        if not claims.get("aud"):
            claims.pop("aud", None)  # the library refuses null
        required: Any = {name: {"essential": True} for name in ("sub", "exp")}
        required["aud" if "aud" in claims else "azp"] = {"essential": True}
        now = int(clock.timestamp())
        jwt.JWTClaimsRegistry(now=now, leeway=LEEWAY_S, **required).validate(claims)
        if not 0 < len(claims["sub"]) <= 255 or not limits.is_storable(claims["sub"]):
            raise InvalidIdentityToken("The token's subject is not valid.")
    except ExpiredTokenError:
        raise ExpiredTokenException() from None
    except _MALFORMED:
        raise InvalidIdentityToken() from None
    return without_unverified_email(claims)


def without_unverified_email(claims: dict[str, Any]) -> dict[str, Any]:
    """Remove an address that the person may have chosen freely, and return the claims."""
    if claims.get("email_verified") not in (True, "true"):
        claims.pop("email", None)
    return claims


def discover(issuer: str, max_age_s: float = KEYS_MAX_AGE_S) -> Discovery:
    """An allowed issuer's metadata and keys."""
    if not config().oidc.allows(issuer):
        raise InvalidIdentityToken("The operator does not allow this issuer.")
    issuer = issuer.rstrip("/")
    return cached(issuer, partial(_fetch_discovery, issuer), max_age_s)


def cached(
    issuer: str, fetch: Callable[[], tuple[Mapping[str, Any], KeySet]], max_age_s: float
) -> Discovery:
    """An issuer's metadata and keys, which are fetched again once they are too old."""
    state = _issuers.setdefault(issuer, _Issuer())
    known = state.discovery
    if known is not None and monotonic() - known.fetched_at < max_age_s:
        return known
    with state.lock:
        if monotonic() - state.tried_at >= REFETCH_AFTER_S:
            try:
                state.discovery = Discovery(*fetch(), monotonic())
            except FETCH_ERRORS as error:
                log.warning("OIDC discovery failed", extra={"issuer": issuer, "why": str(error)})
            state.tried_at = monotonic()
        known = state.discovery
    if known is None or monotonic() - known.fetched_at > KEYS_MAX_AGE_S:
        raise IDPCommunicationError()
    return known


def endpoint(metadata: Mapping[str, Any], name: str) -> str:
    """A URL from an issuer's metadata. ValueError unless it may be contacted."""
    url = str(metadata.get(name, ""))
    allowed = (metadata["issuer"], *config().oidc.extra_origins)
    if urlsplit(url)[:2] not in [urlsplit(one)[:2] for one in allowed]:
        raise ValueError(f"{name} {url!r} is neither on the issuer nor in oidc.extra_origins")
    return url


def request_options() -> dict[str, Any]:
    """What every request to an issuer passes to `requests`."""
    ca_file = config().oidc.ca_file
    verify_with = str(ca_file) if ca_file else True
    return {
        "timeout": for_requests.timeout(TIMEOUT_S),
        "allow_redirects": False,
        "verify": verify_with,
    }


def configure_session(session: requests.Session) -> None:
    """Prepare a session for requests to an issuer."""
    for_requests.configure(session, has_own_authorities=bool(config().oidc.ca_file))


def within_deadline(issuer: str, request: Callable[[], T]) -> T:
    """Make one request on the issuer's own threads. `TimeoutError` if it takes too long."""
    return deadline.call(f"OIDC issuer {issuer.rstrip('/')}", request, timeout_s=TIMEOUT_S)


def _cleaned(token: str) -> str:
    return token.strip().removeprefix("\ufeff")


def _registry() -> jws.JWSRegistry:
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    # The library's limits are too low for a certificate chain in `x5c`, and for large RSA keys.
    registry.max_header_length = registry.max_signature_length = MAX_TOKEN_LENGTH
    return registry


def _fetch_discovery(issuer: str) -> tuple[Mapping[str, Any], KeySet]:
    url = f"{issuer}/.well-known/openid-configuration"
    metadata = within_deadline(issuer, partial(fetch_json, url))
    if metadata["issuer"].rstrip("/") != issuer:
        raise ValueError(f"the metadata is that of {metadata['issuer']!r}")
    keys = within_deadline(issuer, partial(fetch_json, endpoint(metadata, "jwks_uri")))
    return metadata, KeySet.import_key_set(keys)


def fetch_json(url: str, headers: Mapping[str, str] | None = None) -> Any:
    """A JSON document of bounded size. Call it through `within_deadline`."""
    body, session = b"", requests.Session()
    configure_session(session)
    with session, session.get(url, headers=headers, stream=True, **request_options()) as response:
        if response.status_code != 200:
            raise ValueError(f"{url} answered {response.status_code}")
        for chunk in response.iter_content(16 << 10):
            body += chunk
            if len(body) > MAX_DOCUMENT_BYTES:
                raise ValueError(f"the answer of {url} is too large")
    return json.loads(body)
