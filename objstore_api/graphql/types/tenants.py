"""Tenants."""

from __future__ import annotations

import strawberry

from objstore_api.graphql.calls import Info
from objstore_api.graphql.connections import Connection
from objstore_api.graphql.limits import CALL, DEFAULT_PAGE
from objstore_api.graphql.scalars import DateTime
from objstore_api.graphql.types.buckets import Bucket, list_buckets
from objstore_api.graphql.types.settings import Limits
from objstore_api.graphql.types.usage import Usage
from objstore_api.rest.resources.limits import TenantLimitsView
from objstore_api.rest.resources.usage import TenantUsageView


@strawberry.type
class Tenant:
    name: str
    account_id: str
    canonical_id: str
    display_name: str
    email: str | None
    suspended: bool
    created: DateTime

    @strawberry.field(description="For administrators.", metadata=CALL)
    def usage(self, info: Info) -> Usage | None:
        return Usage(**info.context.get(TenantUsageView, tenant=self.name))

    @strawberry.field(description="For administrators.", metadata=CALL)
    def limits(self, info: Info) -> Limits | None:
        return Limits(**info.context.get(TenantLimitsView, tenant=self.name))

    @strawberry.field(metadata=CALL)
    def buckets(
        self,
        info: Info,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        prefix: str | None = None,
    ) -> Connection[Bucket] | None:
        return list_buckets(info.context.for_tenant(self.name), first, after, prefix)
