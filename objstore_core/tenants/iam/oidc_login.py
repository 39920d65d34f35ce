"""The dashboard as an OIDC client: the authorization code flow with PKCE."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

import requests
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.requests_client import OAuth2Session

from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, IDPCommunicationError, InvalidIdentityToken
from objstore_core.tenants.iam import oidc

log = logging.getLogger("tenants.iam.oidc_login")


@dataclass(frozen=True, kw_only=True)
class Flow:
    """A log-in at one issuer."""

    metadata: Mapping[str, Any]
    client_id: str
    scope: str
    redirect_uri: str
    secret: Callable[[], str | None]
    token_endpoint: Callable[[], str]
    verify: Callable[[str], dict[str, Any]]

    def begin(self) -> tuple[str, dict[str, str]]:
        """Where to send the browser, and the secrets that it must bring back to `finish`."""
        pending = {name: secrets.token_urlsafe(48) for name in ("state", "nonce", "code_verifier")}
        target = str(self.metadata.get("authorization_endpoint"))
        if not target.startswith(("https://", "http://")):
            raise IDPCommunicationError("The identity provider does not offer log-ins.")
        with self._client() as client:
            return client.create_authorization_url(target, **pending)[0], pending

    def finish(
        self, pending: Mapping[str, str], answer: Mapping[str, object]
    ) -> tuple[dict[str, Any], str]:
        """The claims of the ID token, and the access token."""
        if answer.get("state") != pending["state"]:
            raise AccessDenied("This log-in was not started here. Try again.")
        if "code" not in answer:
            raise AccessDenied("The identity provider refused the log-in.")
        try:
            with self._client(self.secret()) as client:
                oidc.configure_session(client)
                request = partial(
                    client.fetch_token,
                    self.token_endpoint(),
                    grant_type="authorization_code",
                    code=answer["code"],
                    code_verifier=pending["code_verifier"],
                    **oidc.request_options(),
                )
                tokens = oidc.within_deadline(self.metadata["issuer"], request)
                token = tokens["id_token"]
        except (
            AuthlibBaseError,
            requests.RequestException,
            OSError,
            ValueError,
            KeyError,
        ) as error:
            log.warning("OIDC token request failed", extra={"why": repr(error)})
            raise IDPCommunicationError(
                "The identity provider did not confirm the log-in."
            ) from None
        claims = self.verify(str(token))
        audiences = claims["aud"] if isinstance(claims.get("aud"), list) else [claims.get("aud")]
        if (
            claims["iss"] != self.metadata["issuer"]
            or self.client_id not in audiences
            or claims.get("azp", self.client_id) != self.client_id
            or claims.get("nonce") != pending["nonce"]
        ):
            raise InvalidIdentityToken("The identity provider's token is not for this log-in.")
        return claims, str(tokens.get("access_token", ""))

    def _client(self, secret: str | None = None) -> OAuth2Session:
        return OAuth2Session(
            self.client_id,
            secret,
            scope=self.scope,
            redirect_uri=self.redirect_uri,
            code_challenge_method="S256",
        )


def begin(redirect_uri: str) -> tuple[str, dict[str, str]]:
    """`Flow.begin` at `oidc.login_issuer`."""
    return _configured(redirect_uri).begin()


def finish(redirect_uri: str, pending: Mapping[str, str], answer: Mapping[str, object]) -> str:
    """The value of `oidc.login_claim` for the person whom the issuer has authenticated."""
    claims, _ = _configured(redirect_uri).finish(pending, answer)
    if not (subject := claims.get(config().oidc.login_claim)):
        raise AccessDenied("The identity provider has not verified your e-mail address.")
    return str(subject)


def _configured(redirect_uri: str) -> Flow:
    settings = config().oidc
    metadata = oidc.discover(settings.login_issuer).metadata
    return Flow(
        metadata=metadata,
        client_id=settings.login_client_id,
        scope="openid email" if settings.login_claim == "email" else "openid",
        redirect_uri=redirect_uri,
        secret=_client_secret,
        token_endpoint=partial(oidc.endpoint, metadata, "token_endpoint"),
        verify=oidc.verify,
    )


def _client_secret() -> str | None:
    file = config().oidc.login_client_secret_file
    return None if file is None else file.read_text("utf-8-sig").strip()
