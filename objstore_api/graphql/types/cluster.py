"""The cluster and its background jobs, for operators."""

from __future__ import annotations

import strawberry

from objstore_api.graphql.calls import Info
from objstore_api.graphql.connections import Connection, Page
from objstore_api.graphql.limits import CALL, DEFAULT_PAGE, SLOW_CALL
from objstore_api.graphql.scalars import DateTime, Int64, Json
from objstore_api.rest.resources.cluster import ClusterStatusView, DriveListView, NodeListView


@strawberry.type
class Job:
    id: strawberry.ID
    type: str
    subject: str
    state: str
    done: Int64
    total: Int64 | None
    rate_per_s: float | None
    eta_s: Int64 | None
    attempts: int
    last_error: str
    run_at: DateTime | None
    created: DateTime
    finished: DateTime | None


@strawberry.type
class StorageNode:
    id: strawberry.ID
    name: str
    zone: str
    state: str
    address: str
    last_seen: DateTime | None


@strawberry.type
class Drive:
    id: strawberry.ID
    uuid: str
    zone: str
    node: str
    path: str
    state: str
    reason: str
    group: str
    weight: float
    size_bytes: Int64
    free_bytes: Int64
    trash_bytes: Int64
    drained_at: DateTime | None


@strawberry.type(description="Its fields are for operators.")
class Cluster:
    @strawberry.field(description="As in `objstore cluster status --json`.", metadata=SLOW_CALL)
    def status(self, info: Info) -> Json | None:
        return Json(info.context.get(ClusterStatusView))

    @strawberry.field(metadata=CALL)
    def storage_nodes(
        self, info: Info, first: int | None = DEFAULT_PAGE, after: str | None = None
    ) -> Connection[StorageNode] | None:
        return Page(info.context, NodeListView, ["name"], first, after).connection()

    @strawberry.field(metadata=CALL)
    def drives(
        self,
        info: Info,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        node: str | None = None,
        group: str | None = None,
        state: str | None = None,
    ) -> Connection[Drive] | None:
        filters = {"node": node, "group": group, "state": state}
        return Page(info.context, DriveListView, ["id"], first, after, filters).connection()
