"""The root of queries."""

from __future__ import annotations

from uuid import UUID

import strawberry

from objstore_api.graphql.calls import Info
from objstore_api.graphql.connections import Connection, Page
from objstore_api.graphql.limits import CALL, DEFAULT_PAGE
from objstore_api.graphql.types.buckets import Bucket, list_buckets
from objstore_api.graphql.types.cluster import Cluster, Job
from objstore_api.graphql.types.tenants import Tenant
from objstore_api.graphql.types.usage import BucketUsage
from objstore_api.rest.resources.jobs import JobListView, JobView
from objstore_api.rest.resources.tenants import TenantListView, TenantView
from objstore_api.rest.resources.usage import UsageListView
from objstore_core.base.errors import NoSuchEntity


@strawberry.type
class Query:
    @strawberry.field(description="The tenant's buckets, by name.", metadata=CALL)
    def buckets(
        self,
        info: Info,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        prefix: str | None = None,
    ) -> Connection[Bucket] | None:
        return list_buckets(info.context, first, after, prefix)

    @strawberry.field(description="A bucket of any tenant.", metadata=CALL)
    def bucket(self, info: Info, name: str) -> Bucket | None:
        return Bucket(calls=info.context, bucket=name)

    @strawberry.field(description="Only operators see others than their own.", metadata=CALL)
    def tenants(
        self, info: Info, first: int | None = DEFAULT_PAGE, after: str | None = None
    ) -> Connection[Tenant] | None:
        page = Page(info.context, TenantListView, ["name"], first, after)
        return page.connection(lambda row: Tenant(**row))

    @strawberry.field(description="By name or account id; by default, one's own.", metadata=CALL)
    def tenant(self, info: Info, name: str | None = None) -> Tenant | None:
        calls = info.context
        return Tenant(**calls.get(TenantView, tenant=calls.api.tenant if name is None else name))

    @strawberry.field(description="Of each bucket, for administrators.", metadata=CALL)
    def usage(
        self,
        info: Info,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        tenant: str | None = None,
    ) -> Connection[BucketUsage] | None:
        filters = {"tenant": tenant}
        return Page(info.context, UsageListView, ["bucket"], first, after, filters).connection()

    @strawberry.field(description="Unfinished or finished jobs, for operators.", metadata=CALL)
    def jobs(
        self,
        info: Info,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        type: str | None = None,
        state: str | None = None,
        finished: bool | None = False,
    ) -> Connection[Job] | None:
        filters = {"type": type, "state": state, "finished": finished}
        return Page(info.context, JobListView, ["id"], first, after, filters).connection()

    @strawberry.field(description="For operators.", metadata=CALL)
    def job(self, info: Info, id: strawberry.ID) -> Job | None:
        try:
            job_id = UUID(id)
        except ValueError:
            raise NoSuchEntity("A job's id is a UUID.") from None
        found: Job = info.context.get(JobView, job_id=job_id)
        return found

    @strawberry.field
    def cluster(self) -> Cluster:
        return Cluster()
