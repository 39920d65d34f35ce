"""Stored bytes and objects."""

from __future__ import annotations

import strawberry

from objstore_api.graphql.scalars import Int64


@strawberry.type
class Usage:
    bytes: Int64 = strawberry.field(description="Of all versions, before redundancy.")
    objects: Int64 = strawberry.field(description="Keys with a current version.")
    versions: Int64 = strawberry.field(description="Including delete markers.")


@strawberry.type
class BucketUsage(Usage):
    bucket: str
    tenant: str
