"""The dashboard as an OIDC client: the authorization code flow with PKCE."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Mapping
from functools import partial

import requests
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.requests_client import OAuth2Session

from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, IDPCommunicationError, InvalidIdentityToken
from objstore_core.tenants.iam import oidc

log = logging.getLogger("tenants.iam.oidc_login")


def begin(redirect_uri: str) -> tuple[str, dict[str, str]]:
    """Where to send the browser, and the secrets that it must bring back to `finish`."""
    pending = {name: secrets.token_urlsafe(48) for name in ("state", "nonce", "code_verifier")}
    metadata = oidc.discover(config().oidc.login_issuer).metadata
    target = str(metadata.get("authorization_endpoint"))
    if not target.startswith(("https://", "http://")):
        raise IDPCommunicationError("The identity provider does not offer log-ins.")
    with _client(redirect_uri) as client:
        return client.create_authorization_url(target, **pending)[0], pending


def finish(redirect_uri: str, pending: Mapping[str, str], answer: Mapping[str, object]) -> str:
    """The value of `oidc.login_claim` for the person whom the issuer has authenticated."""
    settings = config().oidc
    if answer.get("state") != pending["state"]:
        raise AccessDenied("This log-in was not started here. Try again.")
    if "code" not in answer:
        raise AccessDenied("The identity provider refused the log-in.")
    metadata = oidc.discover(settings.login_issuer).metadata
    try:
        with _client(redirect_uri, _client_secret()) as client:
            oidc.configure_session(client)
            request = partial(
                client.fetch_token,
                oidc.endpoint(metadata, "token_endpoint"),
                grant_type="authorization_code",
                code=answer["code"],
                code_verifier=pending["code_verifier"],
                **oidc.request_options(),
            )
            token = oidc.within_deadline(settings.login_issuer, request)["id_token"]
    except (AuthlibBaseError, requests.RequestException, OSError, ValueError, KeyError) as error:
        log.warning("OIDC token request failed", extra={"why": repr(error)})
        raise IDPCommunicationError("The identity provider did not confirm the log-in.") from None
    claims = oidc.verify(str(token))
    audiences = claims["aud"] if isinstance(claims["aud"], list) else [claims["aud"]]
    if (
        claims["iss"] != metadata["issuer"]
        or settings.login_client_id not in audiences
        or claims.get("azp", settings.login_client_id) != settings.login_client_id
        or claims.get("nonce") != pending["nonce"]
    ):
        raise InvalidIdentityToken("The identity provider's token is not for this log-in.")
    if not claims.get(settings.login_claim):
        raise AccessDenied("The identity provider has not verified your e-mail address.")
    return str(claims[settings.login_claim])


def _client(redirect_uri: str, secret: str | None = None) -> OAuth2Session:
    settings = config().oidc
    return OAuth2Session(
        settings.login_client_id,
        secret,
        scope="openid email" if settings.login_claim == "email" else "openid",
        redirect_uri=redirect_uri,
        code_challenge_method="S256",
    )


def _client_secret() -> str | None:
    file = config().oidc.login_client_secret_file
    return None if file is None else file.read_text("utf-8-sig").strip()
