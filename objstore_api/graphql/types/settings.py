"""A bucket's settings. Each needs the permission of the S3 operation that reads it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import strawberry

from objstore_api.graphql.calls import Calls
from objstore_api.graphql.limits import CALL
from objstore_api.graphql.scalars import Int64, Json, StringMap
from objstore_api.rest import urls  # noqa: F401  it registers the routes
from objstore_api.rest.router import ROUTES
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import NoSuchConfiguration

_BELOW_BUCKET = "buckets/<str:bucket>/"
RESOURCES: dict[str, type[ApiView]] = {
    route.pattern.removeprefix(_BELOW_BUCKET): route.view
    for route in ROUTES
    if route.pattern.startswith(_BELOW_BUCKET)
}


@strawberry.type
class Versioning:
    enabled: bool
    status: str | None = strawberry.field(description="`Enabled`, `Suspended`, or null if never.")
    max_versions: int | None
    retention_days: int | None


@strawberry.type
class PublicAccessBlock:
    block_public_acls: bool
    ignore_public_acls: bool
    block_public_policy: bool
    restrict_public_buckets: bool


@strawberry.type
class Storage:
    storage_policy: str
    ack: str
    follows_default: bool


@strawberry.type
class Encryption:
    algorithm: str | None
    key_id: str | None
    bucket_key: bool | None
    block_customer_keys: bool | None


@strawberry.type
class ObjectLock:
    enabled: bool
    mode: str | None = strawberry.field(description="Of the default retention.")
    days: int | None
    years: int | None


@strawberry.type(description="Null means unlimited.")
class Limits:
    rate_limit: int | None = strawberry.field(description="Requests per second.")
    quota_bytes: Int64 | None
    quota_objects: Int64 | None
    used_bytes: Int64
    used_objects: Int64


def _setting(path: str, kind: Any, member: str | None = None) -> Any:
    """A field with the body of `GET buckets/BUCKET/PATH`, or with one member of it."""
    resource = RESOURCES[path]

    def resolve(root: Any) -> Any:
        try:
            body = root.calls.get(resource, bucket=root.bucket)
        except NoSuchConfiguration:
            return None
        return body if member is None else body[member]

    resolver: Callable[..., Any] = resolve
    return strawberry.field(resolver, graphql_type=kind | None, metadata=CALL)


@strawberry.type(description="A setting is null if it is not set, or an error names it.")
class BucketSettings:
    calls: strawberry.Private[Calls]
    bucket: strawberry.Private[str]

    versioning = _setting("versioning", Versioning)
    tags = _setting("tags", StringMap, "tags")
    is_public = _setting("policy-status", bool, "is_public")
    public_access_block = _setting("public-access", PublicAccessBlock)
    ownership = _setting("ownership", str, "ownership")
    storage = _setting("storage", Storage)
    encryption = _setting("encryption", Encryption)
    object_lock = _setting("object-lock", ObjectLock)
    limits = _setting("limits", Limits)
    acl = _setting("acl", Json)
    policy = _setting("policy", Json)
    cors = _setting("cors", Json)
    lifecycle = _setting("lifecycle", Json)
    website = _setting("website", Json)
    logging = _setting("logging", Json)
    notifications = _setting("notifications", Json)
    replication = _setting("replication", Json)
