"""Verifying the tokens of a source's issuer, and reading a person from their claims.

Import it by name, since it loads the JWT and HTTP libraries.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any

from joserfc.jwk import KeySet

from objstore_core.base import clock
from objstore_core.base.errors import IDPCommunicationError, InvalidIdentityToken, ValidationError
from objstore_core.tenants.iam import limits, oidc, oidc_login
from objstore_core.tenants.iam.external import IdentitySource
from objstore_core.tenants.policy import login_keys
from objstore_features.identity import dn, options, sources
from objstore_features.identity.people import MAX_GROUPS, Person

log = logging.getLogger(__name__)

Claims = Mapping[str, Any]
_ENDPOINTS = ("jwks_uri", "token_endpoint", "userinfo_endpoint")


def candidates(enabled: Sequence[IdentitySource], token: str) -> list[Issuer]:
    """The sources that a token says it is for, the likeliest first. Nothing is verified."""
    claims = oidc.unverified_claims(token)
    found = [issuer for one in enabled if (issuer := Issuer(one)).is_audience(claims)]
    if not found:
        raise InvalidIdentityToken("No identity source has the token's audience as its client id.")
    named = str(claims.get("iss")).rstrip("/") + options.WELL_KNOWN
    return sorted(found, key=lambda one: one.options.discovery_url != named)


class Issuer:
    """One OIDC source. Its methods do not use the database."""

    def __init__(self, source: IdentitySource) -> None:
        self.source = source
        self.options: options.OidcOptions = options.load(source.kind, source.options)

    def is_audience(self, claims: Claims) -> bool:
        """Whether the token is for this client, or was issued to it."""
        audience = claims.get("aud")
        listed = audience if isinstance(audience, list) else [audience]
        return self.options.client_id in (*listed, claims.get("azp"))

    def fetch(self) -> tuple[Claims, KeySet]:
        """The issuer's metadata and keys, without the cache."""
        url = self.options.discovery_url
        metadata = oidc.within_deadline(url, partial(oidc.fetch_json, url))
        for name in filter(metadata.get, _ENDPOINTS):
            try:
                options.check_url(name, metadata[name], "http", insecure=self.options.insecure)
            except ValidationError as error:
                raise ValueError(error.message) from None
        if not (metadata.get("issuer") and metadata.get("jwks_uri")):
            raise ValueError(f"{url} is not a discovery document")
        keys = oidc.within_deadline(url, partial(oidc.fetch_json, metadata["jwks_uri"]))
        return metadata, KeySet.import_key_set(keys)

    def test(self) -> str:
        """Contact the issuer, and describe the result."""
        try:
            metadata, keys = self.fetch()
        except oidc.FETCH_ERRORS as error:
            raise IDPCommunicationError(f"The issuer cannot be used: {error}") from None
        return (
            f"The issuer {metadata['issuer']} answers. Signing keys: {len(keys.keys)}."
            " Only a log-in tests the client id and secret."
        )

    def identify(self, token: str, access_token: str | None = None) -> Person:
        """The person whom a token stands for."""
        return self._person(self._verify(token), access_token or token.strip())

    def begin_login(self, redirect_uri: str) -> tuple[str, dict[str, str]]:
        """Where to send the browser, and the secrets that `finish_login` needs."""
        return self._flow(redirect_uri).begin()

    def finish_login(self, redirect_uri: str, pending: Mapping[str, str], answer: Claims) -> Person:
        """The person whom the issuer has sent back."""
        return self._person(*self._flow(redirect_uri).finish(pending, answer))

    def _discover(self, max_age_s: float = oidc.KEYS_MAX_AGE_S) -> oidc.Discovery:
        return oidc.cached(self.options.discovery_url, self.fetch, max_age_s)

    def _flow(self, redirect_uri: str) -> oidc_login.Flow:
        metadata = self._discover().metadata
        return oidc_login.Flow(
            metadata=metadata,
            client_id=self.options.client_id,
            scope=" ".join(self.options.scopes),
            redirect_uri=self.options.redirect_uri or redirect_uri,
            secret=lambda: sources.secret_of(self.source) or None,
            token_endpoint=lambda: metadata["token_endpoint"],
            verify=self._verify,
        )

    def _verify(self, token: str) -> dict[str, Any]:
        claims = oidc.verify_with(token, self._discover)
        if claims.get("iss") != self._discover().metadata["issuer"] or not self.is_audience(claims):
            raise InvalidIdentityToken("The token is from another issuer, or for another client.")
        return claims

    def _person(self, claims: Claims, access_token: str) -> Person:
        issued_at = claims.get("iat")
        if not isinstance(issued_at, int | float) or not issued_at > 0:
            raise InvalidIdentityToken("The token does not say when it was issued.")
        userinfo = self._userinfo(claims["sub"], access_token) if self.options.userinfo else {}
        claims = _merged(claims, userinfo)
        self._require_complete(claims)
        groups = _values(claims, self.options.groups_claim)
        names = (claims.get(one) for one in ("preferred_username", "email", "sub"))
        policies = _policy_names(claims, self.options.policy_claim)
        limits.check_count("policies in a claim", len(policies), MAX_GROUPS)
        return Person(
            external_id=json.dumps([claims["iss"], claims["sub"]]),
            subject=claims["sub"],
            name=str(next(filter(_is_text, names))),
            as_of=datetime.fromtimestamp(min(issued_at, clock.timestamp()), UTC),
            groups=groups,
            claims=login_keys.of_token({"groups": list(groups), **claims}),
            claimed_policies=tuple(sorted(set(policies))),
        )

    def _require_complete(self, claims: Claims) -> None:
        names = [self.options.groups_claim]
        if self.options.allowed_policies:
            names.append(self.options.policy_claim)
        for name in filter(None, names):
            # Entra ID can put groups into `roles`, and still reports their excess as `groups`.
            are_groups = name in (self.options.groups_claim, "roles") and not _claim(claims, name)
            if login_keys.is_withheld(claims, name) or (
                are_groups and login_keys.is_withheld(claims, "groups")
            ):
                raise InvalidIdentityToken(
                    f"The issuer left values of the claim {name} out of the token. Have it send"
                    " only the groups that are assigned to this application."
                )

    def _userinfo(self, subject: str, access_token: str) -> Claims:
        try:
            url = self._discover().metadata["userinfo_endpoint"]
            request = partial(oidc.fetch_json, url, {"Authorization": f"Bearer {access_token}"})
            claims = dict(oidc.within_deadline(self.options.discovery_url, request))
        except oidc.FETCH_ERRORS as error:
            # The message of an invalid header would hold the token.
            log.warning("The UserInfo request failed", extra={"why": type(error).__name__})
            raise IDPCommunicationError("The issuer refused the UserInfo request.") from None
        if claims.get("sub") != subject:
            raise InvalidIdentityToken("The access token is another person's.")
        return oidc.without_unverified_email(claims)


def _merged(token: Claims, userinfo: Claims) -> Claims:
    """The token's claims take precedence, but UserInfo can supply the groups that it omits."""
    claims = {**userinfo, **token}
    notices = (one.get("_claim_names") for one in (token, userinfo))
    elsewhere = {name: "" for one in notices if isinstance(one, Mapping) for name in one}
    has_all_groups = userinfo.get("groups") and not login_keys.is_withheld(userinfo, "groups")
    if has_all_groups and login_keys.is_withheld(token, "groups"):
        claims |= {"groups": userinfo["groups"], "hasgroups": False}
        elsewhere.pop("groups", None)
    return claims | {"_claim_names": elsewhere}


def _policy_names(claims: Claims, name: str) -> list[str]:
    """Commas separate names in a text and in `policy`. A listed group or role is one name."""
    values = _values(claims, name)
    if isinstance(_claim(claims, name), list) and not name.endswith("policy"):
        return list(values)
    return [one.strip() for value in values for one in value.split(",") if one.strip()]


def _claim(claims: Claims, name: str) -> Any:
    """Dots lead into nested objects, as in `realm_access.roles`."""
    value: Any = claims
    for step in [name] if name in claims else name.split("."):
        value = value.get(step) if isinstance(value, Mapping) else None
    return value


def _values(claims: Claims, name: str) -> tuple[str, ...]:
    value = _claim(claims, name)
    listed = [
        one for one in (value if isinstance(value, list) else [value]) if one not in (None, "")
    ]
    # Dropping a group could drop a Deny.
    if len(listed) > MAX_GROUPS or not all(map(_is_text, listed)):
        raise InvalidIdentityToken(f"The claim {name} must list at most {MAX_GROUPS} names.")
    return tuple(sorted(set(listed)))


def _is_text(value: object) -> bool:
    return isinstance(value, str) and 0 < len(value) <= dn.MAX_LENGTH and limits.is_storable(value)
