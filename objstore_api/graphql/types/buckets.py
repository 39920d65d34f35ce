"""Buckets, and the ways to list what they hold."""

from __future__ import annotations

from typing import Annotated, Any

import strawberry

from objstore_api.graphql.calls import Calls
from objstore_api.graphql.connections import Connection, FolderConnection, Page, Row
from objstore_api.graphql.limits import CALL, DEFAULT_PAGE, SLOW_CALL
from objstore_api.graphql.resources import ObjectSummaryView
from objstore_api.graphql.scalars import DateTime, Int64
from objstore_api.graphql.types.objects import Match, Object, PageDetails, Version
from objstore_api.graphql.types.settings import BucketSettings
from objstore_api.graphql.types.usage import Usage
from objstore_api.rest.resources.buckets import BucketListView, BucketView
from objstore_api.rest.resources.listing import ObjectListView
from objstore_api.rest.resources.search import SearchView
from objstore_api.rest.resources.usage import BucketUsageView
from objstore_api.rest.resources.versions import VersionListView

_Pairs = Annotated[
    list[str] | None, strawberry.argument(description="`NAME=VALUE`, or `NAME` for any value.")
]


@strawberry.type(
    description="`id`, `name`, `region` and `created` need the permission of HeadBucket, unless"
    " the bucket was listed. Every other field needs only its own."
)
class Bucket:
    calls: strawberry.Private[Calls]
    bucket: strawberry.Private[str]
    row: strawberry.Private[Row | None] = None

    def described(self, member: str) -> Any:
        if self.row is None:
            self.row = self.calls.get(BucketView, bucket=self.bucket)
        assert self.row is not None
        return self.row[member]

    @strawberry.field
    def id(self) -> strawberry.ID:
        return strawberry.ID(self.described("id"))

    @strawberry.field
    def name(self) -> str:
        return str(self.described("name"))

    @strawberry.field
    def region(self) -> str:
        return str(self.described("region"))

    @strawberry.field
    def created(self) -> DateTime:
        return DateTime(self.described("created"))

    @strawberry.field
    def settings(self) -> BucketSettings:
        return BucketSettings(calls=self.calls, bucket=self.bucket)

    @strawberry.field(metadata=CALL)
    def usage(self) -> Usage | None:
        return Usage(**self.calls.get(BucketUsageView, bucket=self.bucket))

    @strawberry.field(description="One object, as HeadObject finds it.", metadata=CALL)
    def object(self, key: str, version_id: str | None = None) -> Object | None:
        query = {"versionId": version_id}
        row = self.calls.get(ObjectSummaryView, query, bucket=self.bucket, key=key)
        details = PageDetails(self.calls, self.bucket, [(key, version_id)])
        return Object.of_row(row, version_id, details)

    @strawberry.field(description="Current objects, in the byte order of keys.", metadata=CALL)
    def objects(
        self,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        prefix: str | None = None,
        delimiter: str | None = None,
    ) -> FolderConnection[Object] | None:
        filters = {"prefix": prefix, "delimiter": delimiter}
        page = Page(self.calls, ObjectListView, ["key"], first, after, filters, bucket=self.bucket)
        details = PageDetails(self.calls, self.bucket, [(row["key"], None) for row in page.rows])
        return page.with_folders(lambda row: Object.of_row(row, None, details))

    @strawberry.field(
        description="Versions and delete markers, by key and then newest first. `key` selects"
        " exactly one key, instead of a prefix.",
        metadata=CALL,
    )
    def versions(
        self,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        prefix: str | None = None,
        key: str | None = None,
        delimiter: str | None = None,
    ) -> FolderConnection[Version] | None:
        filters = {"prefix": prefix, "key": key, "delimiter": delimiter}
        position = ["key", "version_id"]
        page = Page(
            self.calls, VersionListView, position, first, after, filters, bucket=self.bucket
        )
        names = [(row["key"], row["version_id"]) for row in page.rows]
        details = PageDetails(self.calls, self.bucket, names)
        return page.with_folders(lambda row: Version.of_version_row(row, details))

    @strawberry.field(
        description="Current objects that match every filter. A page may be short or empty and"
        " still have a next one. `name` is the start of the file name.",
        metadata=SLOW_CALL,
    )
    def search(
        self,
        first: int | None = DEFAULT_PAGE,
        after: str | None = None,
        prefix: str | None = None,
        name: str | None = None,
        contains: str | None = None,
        min_size: Int64 | None = None,
        max_size: Int64 | None = None,
        modified_after: DateTime | None = None,
        modified_before: DateTime | None = None,
        content_type: str | None = None,
        tag: _Pairs = None,
        metadata: _Pairs = None,
    ) -> Connection[Match] | None:
        filters = {
            "prefix": prefix,
            "name": name,
            "contains": contains,
            "min_size": min_size,
            "max_size": max_size,
            "modified_after": modified_after,
            "modified_before": modified_before,
            "content_type": content_type,
            "tag": tag,
            "metadata": metadata,
        }
        page = Page(self.calls, SearchView, ["key"], first, after, filters, bucket=self.bucket)
        return page.connection()


def list_buckets(
    calls: Calls, first: int | None, after: str | None, prefix: str | None
) -> Connection[Bucket]:
    """The buckets of the tenant that `calls` acts for."""
    page = Page(calls, BucketListView, ["name"], first, after, {"prefix": prefix})
    return page.connection(lambda row: Bucket(calls=calls, bucket=row["name"], row=row))
