"""What stays in force although a file does not declare it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from django.db import DataError, transaction

from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_site.declarations.kinds.catalogue import OF_STORE, OF_TENANT
from objstore_site.declarations.kinds.tenants import Tenant
from objstore_site.declarations.resource import Context, Resource, Skipped
from objstore_site.declarations.source import Json


def find(context: Context, declared: Sequence[Resource]) -> list[Json]:
    """Each `resource` with the `fields` that the file omits; with none if it omits the entry.

    Call it before applying, so that no bucket is locked while the store is read.
    """
    first_tenant = Tenant(context, "", config().cluster.tenant)
    by_label = {one.label: one for one in (first_tenant, *declared)}
    found: list[Json] = [
        {"resource": label, "fields": fields}
        for label, resource in by_label.items()
        if (fields := _undeclared_fields(resource))
    ]
    stored = (one.label for one in _stored_entries(context, list(by_label.values())))
    return found + [{"resource": label, "fields": []} for label in stored if label not in by_label]


def _undeclared_fields(resource: Resource) -> list[str]:
    """One that cannot be read is new, or is reported when it is applied."""
    try:
        with transaction.atomic():
            return resource.undeclared()
    except Skipped, DataError:
        return []
    except StoreError as error:
        if error.status == 503:
            raise
        return []


def _stored_entries(context: Context, declared: Sequence[Resource]) -> Iterator[Resource]:
    """A tenant that is not declared stands for all that it contains."""
    tenants = [one.name for one in declared if isinstance(one, Tenant)]
    places = [(kind, "") for kind in OF_STORE]
    places += [(kind, tenant) for tenant in tenants for kind in OF_TENANT]
    for kind, tenant in places:
        yield from (kind(context, tenant, name) for name in sorted(kind.names(tenant)))
    for resource in declared:
        yield from resource.undeclared_parts()
