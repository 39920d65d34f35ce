"""A tenant's OIDC providers. Registering one fetches nothing and grants nothing."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from objstore_core.base.errors import NoSuchEntity, ValidationError
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.models import OidcProvider, iam_arn

_URL = re.compile(r"https?://(?P<name>[\w.:\[\]-]+(/[\w.~%:@/-]*)?)", re.ASCII)


def name_of_url(url: str) -> str:
    """The issuer's URL without its scheme, as ARNs and condition keys spell it."""
    parts = _URL.fullmatch(url) if len(url) <= 255 else None
    if parts is None:
        raise ValidationError(
            "The URL must have the form https://HOST/PATH and at most 255 characters.", field="url"
        )
    return parts["name"].rstrip("/")


def name_of_arn(actor: Actor, arn: str) -> str:
    prefix = iam_arn(actor.tenant.account_id, "oidc-provider/")
    if not arn.startswith(prefix):
        raise NoSuchEntity("This is not the ARN of one of the tenant's OIDC providers.")
    return arn.removeprefix(prefix).rstrip("/")


def create(
    actor: Actor,
    url: str,
    client_ids: Sequence[str] = (),
    thumbprints: Sequence[str] = (),
    tags: Mapping[str, str] | None = None,
) -> OidcProvider:
    return entities.create(
        actor,
        OidcProvider,
        name_of_url(url),
        url=url,
        client_ids=_checked("client_id", client_ids, limits.CLIENT_IDS),
        thumbprints=_checked("thumbprint", thumbprints, limits.THUMBPRINTS),
        tags=tags or {},
    )


@change
def set_client_id(actor: Actor, name: str, client_id: str, *, is_allowed: bool) -> None:
    """Removing a client id also ends the sessions that were issued for it."""
    verb = "AddClientIDTo" if is_allowed else "RemoveClientIDFrom"
    operation = f"{verb}OpenIDConnectProvider"
    provider = entities.find(actor, OidcProvider, name, operation)
    wanted = [*provider.client_ids, client_id]
    if not is_allowed:
        wanted = [one for one in wanted if one != client_id]
        provider.sessions.filter(audience=client_id).delete()
    checked = _checked("client_id", wanted, limits.CLIENT_IDS)
    entities.update(actor, OidcProvider, name, operation, client_ids=checked)


def set_thumbprints(actor: Actor, name: str, thumbprints: Sequence[str]) -> None:
    checked = _checked("thumbprint", thumbprints, limits.THUMBPRINTS)
    operation = "UpdateOpenIDConnectProviderThumbprint"
    entities.update(actor, OidcProvider, name, operation, thumbprints=checked)


def _checked(field: str, values: Sequence[str], most: int) -> list[str]:
    unique = list(dict.fromkeys(values))
    limits.check_count(f"{field.replace('_', ' ')}s", len(unique), most)
    return [limits.check_text(field, value, 255, 1) for value in unique]
