"""The principal of a service that authorizes many objects by itself."""

from __future__ import annotations

from dataclasses import dataclass

from objects.access import authorization
from objects.metadata.found import BucketView, Found
from objects.store import Store
from objects.values.client import ClientInfo


@dataclass(frozen=True, slots=True)
class Requester:
    """A credential id and what policies may know of its connection. Jobs store it as JSON.

    `client` has no S3 headers or parameters: services add those that they act on.
    """

    credential: str | None
    client: ClientInfo


async def authorize_listing(
    store: Store,
    who: Requester,
    action: str,
    bucket: str,
    prefix: str,
    delimiter: str | None = None,
    limit: int | None = None,
) -> tuple[Found, BucketView]:
    """Require a list action with the condition keys of the equivalent S3 request."""
    found = await authorization.look_up(store, who.credential, bucket)
    overrides = {
        "s3:prefix": prefix,
        "s3:delimiter": delimiter or None,
        "s3:max-keys": None if limit is None else str(limit),
    }
    authorization.require(found, who.client, action, overrides=overrides)
    assert found.bucket is not None
    return found, found.bucket
