"""A store's resources as a file that `objstore apply` takes."""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.tenants import accounts
from objstore_site.declarations.kinds.catalogue import OF_STORE, OF_TENANT
from objstore_site.declarations.kinds.tenants import Tenant
from objstore_site.declarations.resource import Context, Resource
from objstore_site.declarations.source import Json


def export(tenant: str | None = None) -> Json:
    """The store or one tenant, without secrets. In a namespace, it has the buckets of this cell."""
    context = Context()
    if tenant is None:
        document = _sections(context, OF_STORE, "")
    else:
        name = accounts.find_tenant(tenant).name
        document = {"tenants": {name: Tenant(context, "", name).export()}}
    for name, entry in document.get("tenants", {}).items():
        entry.update(_sections(context, OF_TENANT, name))
    return document


def _sections(context: Context, kinds: Sequence[type[Resource]], tenant: str) -> Json:
    return {
        kind.section: {name: kind(context, tenant, name).export() for name in names}
        for kind in kinds
        if (names := sorted(kind.names(tenant)))
    }
