"""The root of mutations. They run in the order of the request, and each commits by itself."""

from __future__ import annotations

from enum import Enum

import strawberry

from objects.values.lock_state import BYPASS
from objstore_api.graphql.calls import Info
from objstore_api.graphql.limits import CALL, SLOW_CALL
from objstore_api.graphql.resources import ObjectCopyView
from objstore_api.graphql.scalars import DateTime, Int64, StringMap
from objstore_api.graphql.types.buckets import Bucket
from objstore_api.graphql.types.settings import RESOURCES
from objstore_api.rest.resources.buckets import BucketView
from objstore_api.rest.resources.objects import ObjectTagsView, ObjectView
from objstore_api.rest.resources.presign import PresignView


@strawberry.enum
class PresignedMethod(Enum):
    GET = "GET"
    HEAD = "HEAD"
    PUT = "PUT"
    DELETE = "DELETE"


@strawberry.type
class PresignedUrl:
    url: str
    method: str
    expires_at: DateTime
    headers: StringMap = strawberry.field(description="Send these with the request.")


@strawberry.type
class CopiedObject:
    bucket: str
    key: str
    size: Int64
    etag: str
    version_id: str | None
    last_modified: DateTime


@strawberry.type
class DeletedObject:
    key: str
    version_id: str | None = strawberry.field(description="What was removed, or the new marker.")
    is_delete_marker: bool


@strawberry.type
class Mutation:
    @strawberry.mutation(description="Repeating it changes nothing.", metadata=CALL)
    def create_bucket(
        self,
        info: Info,
        name: str,
        tags: StringMap | None = None,
        object_lock: bool | None = False,
        region: str | None = None,
    ) -> Bucket | None:
        body = {"tags": tags, "object_lock": object_lock, "region": region}
        row = info.context.send(BucketView, "PUT", body, bucket=name).data
        return Bucket(calls=info.context, bucket=name, row=row)

    @strawberry.mutation(description="The bucket must be empty.", metadata=CALL)
    def delete_bucket(self, info: Info, name: str) -> bool | None:
        info.context.send(BucketView, "DELETE", bucket=name)
        return True

    @strawberry.mutation(description="Replaces all of the bucket's tags.", metadata=CALL)
    def tag_bucket(self, info: Info, name: str, tags: StringMap) -> StringMap | None:
        info.context.send(
            RESOURCES["tags"], "PUT" if tags else "DELETE", {"tags": tags}, bucket=name
        )
        return tags

    @strawberry.mutation(description="Replaces all of the object's tags.", metadata=CALL)
    def tag_object(
        self, info: Info, bucket: str, key: str, tags: StringMap, version_id: str | None = None
    ) -> StringMap | None:
        query = {"versionId": version_id}
        info.context.send(
            ObjectTagsView, "PUT", {"tags": tags}, query=query, bucket=bucket, key=key
        )
        return tags

    @strawberry.mutation(
        description="Copies to `bucket` and `key`, with the source's metadata and tags.",
        metadata=SLOW_CALL,
    )
    def copy_object(
        self,
        info: Info,
        source_bucket: str,
        source_key: str,
        bucket: str,
        key: str,
        source_version_id: str | None = None,
    ) -> CopiedObject | None:
        source = {
            "source_bucket": source_bucket,
            "source_key": source_key,
            "source_version_id": source_version_id,
        }
        copied = info.context.send(ObjectCopyView, "PUT", source, bucket=bucket, key=key)
        return CopiedObject(**copied.data)

    @strawberry.mutation(
        description="With `versionId`, removes that version for good. As in S3, deleting a key"
        " that does not exist succeeds.",
        metadata=CALL,
    )
    def delete_object(
        self,
        info: Info,
        bucket: str,
        key: str,
        version_id: str | None = None,
        bypass_governance: bool | None = False,
    ) -> DeletedObject | None:
        response = info.context.send(
            ObjectView,
            "DELETE",
            query={"versionId": version_id},
            headers={BYPASS: "true" if bypass_governance else None},
            bucket=bucket,
            key=key,
        )
        return DeletedObject(
            key=key,
            version_id=response.get("x-amz-version-id"),
            is_delete_marker=response.has_header("x-amz-delete-marker"),
        )

    @strawberry.mutation(
        description="A URL for one S3 request, valid for `expires` seconds. `contentType`"
        " restricts a PUT.",
        metadata=CALL,
    )
    def presign(
        self,
        info: Info,
        bucket: str,
        key: str,
        method: PresignedMethod = PresignedMethod.GET,
        expires: int | None = 3600,
        version_id: str | None = None,
        content_type: str | None = None,
    ) -> PresignedUrl | None:
        body = {
            "bucket": bucket,
            "key": key,
            "operation": method.value,
            "expires": expires,
            "version_id": version_id,
            "content_type": content_type,
        }
        return PresignedUrl(**info.context.send(PresignView, "POST", body).data)
