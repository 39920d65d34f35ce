"""Logging in with an issuer's token, for AssumeRoleWithWebIdentity without a role."""

from __future__ import annotations

import importlib
from functools import partial
from typing import TYPE_CHECKING, Any

from objstore_core.base.errors import IDPCommunicationError, InvalidIdentityToken, ValidationError
from objstore_core.base.io import deadline
from objstore_core.tenants.iam.external import ExternalAccount
from objstore_features.identity import accounts, sources

if TYPE_CHECKING:
    from objects.store import Store

# Longer than fetching an issuer's metadata, keys and UserInfo may take.
_DEADLINE_S = 20


def issuers() -> Any:
    """The module of that name, which only a store with an OIDC source loads."""
    return importlib.import_module("objstore_features.identity.issuers")


async def log_in(store: Store, token: str, access_token: str | None) -> ExternalAccount:
    """The account of the token's subject."""
    errors: list[Exception] = []
    for issuer in await store.ask(_candidates, token):
        identify = partial(issuer.identify, token, access_token)
        try:
            person = await deadline.acall(
                f"tokens of {issuer.source}", identify, timeout_s=_DEADLINE_S
            )
        except deadline.Expired:
            errors.append(IDPCommunicationError())
        except (InvalidIdentityToken, IDPCommunicationError) as error:
            errors.append(error)
        else:
            return await store.control(accounts.admit, issuer.source, person)
    raise errors[0]


def _candidates(token: str) -> Any:
    if not (enabled := sources.enabled("oidc")):
        raise ValidationError("RoleArn must name a role, since there is no OIDC identity source.")
    return issuers().candidates(enabled, token)
