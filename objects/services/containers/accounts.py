"""A tenant as a Swift account: its containers, metadata and temporary URL keys."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import OuterRef, Subquery
from django.db.models.functions import Coalesce

from buckets import containers, directory
from buckets.configuration.container import ContainerMetadata
from buckets.models import BucketDocument
from objects.access import authorization
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.metadata.found import Found
from objects.services import other_cells
from objects.services.reports import usage
from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants import audit
from objstore_core.tenants.models import Tenant

_TENANT = """
    SELECT id FROM tenant WHERE account_id = %(name)s OR name = %(name)s
     ORDER BY account_id = %(name)s DESC LIMIT 1
"""
_ELSEWHERE = """
    SELECT id, cell FROM namespace_bucket
     WHERE tenant_id = %s AND cell <> (SELECT cell FROM namespace)
"""
# The user is compared, because an access key's id can be given to somebody else after its deletion.
_KEYS = """
    SELECT t.id, t.secret, t.access_key_id, t.bucket_id
      FROM temp_url_key t JOIN access_key k ON k.id = t.access_key_id AND k.user_id = t.user_id
     WHERE same(t.tenant_id, %s) AND (t.bucket_id IS NULL OR t.bucket_id = (
           SELECT id FROM bucket WHERE name = %s)) AND verified('temp_url_key', t)
"""


class ContainerEntry(NamedTuple):
    name: str
    last_modified: datetime
    objects: int
    size_bytes: int


@dataclass(frozen=True, slots=True)
class Account:
    """`containers` are all of them, by name."""

    created: datetime
    metadata: dict[str, str]
    containers: list[ContainerEntry]


class SigningKey(NamedTuple):
    """A URL that `secret` signs acts as `credential`, within a bucket or tenant."""

    secret: bytes
    credential: str
    confined_to: UUID


async def tenant_id(store: Store, name: str) -> UUID | None:
    """The tenant with this account id or name."""
    row = await store.lanes.fetch_one(MISC, _TENANT, {"name": name})
    return None if row is None else row[0]


async def get(store: Store, who: Requester, tenant_id: UUID | None) -> Account:
    found, tenant = await _authorize(store, who, "ListBuckets", tenant_id)

    elsewhere: dict[UUID, str] = dict(await store.lanes.fetch(MISC, _ELSEWHERE, (tenant,)))
    remote = await other_cells.connect().totals(store, elsewhere) if elsewhere else {}

    def read() -> Account:
        documents = BucketDocument.objects.filter(
            bucket=OuterRef("id"), kind=ContainerMetadata.KIND
        )
        modified = Coalesce(Subquery(documents.values("changed")), "created")
        rows = (
            directory.listed()
            .filter(tenant_id=tenant)
            .values_list("id", "name", "container_name", modified)
        )
        by_name = {row[2] or row[1]: row for row in sorted(rows, key=lambda row: bool(row[2]))}
        totals = usage.of_buckets(row[0] for row in by_name.values())
        totals |= {bucket_id: usage.Totals(**counted) for bucket_id, counted in remote.items()}
        entries = [
            ContainerEntry(name, changed, totals[bucket_id].objects, totals[bucket_id].bytes)
            for name, (bucket_id, _, _, changed) in sorted(by_name.items())
        ]
        keys = containers.visible_keys(tenant, None, found.caller)
        created = Tenant.objects.get(pk=tenant).created
        return Account(created, containers.account_metadata(tenant) | keys, entries)

    return await store.ask(read)


async def update(
    store: Store, who: Requester, tenant_id: UUID | None, changes: Mapping[str, str]
) -> None:
    """Set the given metadata; an empty value removes a name."""
    found, tenant = await _authorize(store, who, "PutAccountMetadata", tenant_id)

    @transaction.atomic
    def write() -> None:
        assert found.caller is not None
        containers.change_account_metadata(tenant, changes)
        containers.change_keys(tenant, None, changes, found.caller)
        actor, subject = bucket_changes.actor_of(found), found.caller.account_id
        audit.record(actor, "tenant.metadata", subject, tenant_id=tenant, names=sorted(changes))

    if changes:
        await store.control(write)


async def signing_keys(store: Store, tenant: UUID, bucket: str | None) -> list[SigningKey]:
    """The account's and the bucket's temporary URL keys, for the API to authenticate a URL."""
    return [
        SigningKey(containers.open_key(key_id, sealed), credential, bucket_id or tenant)
        for key_id, sealed, credential, bucket_id in await store.lanes.fetch(
            MISC, _KEYS, (tenant, bucket)
        )
    ]


async def _authorize(
    store: Store, who: Requester, operation: str, tenant: UUID | None
) -> tuple[Found, UUID]:
    found = await authorization.authorize(store, who, operation, None)
    if found.caller is None or found.caller.tenant_id != tenant:
        raise AccessDenied()
    return found, found.caller.tenant_id
