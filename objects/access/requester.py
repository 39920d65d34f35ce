"""Who calls a service. Every service has the form `service(store, who, bucket, ...)`."""

from __future__ import annotations

from asyncio import Future
from dataclasses import dataclass
from uuid import UUID

from buckets.values import BucketView
from objects.metadata.found import Found
from objects.values.client import Client, ClientInfo
from objstore_core.tenants.principal import SYSTEM


@dataclass(slots=True)
class Requester:
    """A credential that an API has authenticated, and the connection that it came over.

    `credential` is an id from `objstore_core.tenants.principal`, or None for an anonymous request.
    """

    credential: str | None
    client: Client
    # A look-up that the API made for this request. Services use it instead of repeating it.
    found: Found | None = None
    # An operator acts as a tenant's root, and may change the settings of a suspended tenant.
    is_operator: bool = False
    # The buckets whose rate limits have counted this request. None: no limit applies to it.
    counted: set[UUID] | None = None
    # The first bucket that a service looked up, for the request's line in the access log.
    bucket: BucketView | None = None
    # The id of the only tenant, or the only bucket, that the request may reach.
    confined_to: UUID | None = None
    # The device whose code the request has, and the check of that (`objects.access.mfa`).
    mfa_device: int | None = None
    mfa_check: Future[int] | None = None


def system() -> Requester:
    """For management commands and jobs, which no policy restricts."""
    return Requester(SYSTEM.key_id, ClientInfo())
