"""Objects, versions and search results."""

from __future__ import annotations

from collections.abc import Sequence

import strawberry

from objects.services.listings.details import Details, Name
from objstore_api.graphql.calls import Calls
from objstore_api.graphql.connections import Row
from objstore_api.graphql.limits import LARGE
from objstore_api.graphql.resources import ObjectDetailsView
from objstore_api.graphql.scalars import DateTime, Int64, StringMap
from objstore_api.rest.fields import HeaderValue

_NOT_READABLE = "Null if the caller may not read it."
_text = HeaderValue().to_representation


class PageDetails:
    """Fetches the details of all objects of a page when the first is needed."""

    def __init__(self, calls: Calls, bucket: str, names: Sequence[Name]) -> None:
        self._calls, self._bucket, self._names = calls, bucket, list(names)
        self._fetched: dict[Name, Details] | Exception | None = None

    def of(self, name: Name) -> Details:
        if self._fetched is None:
            try:
                found = self._calls.get(ObjectDetailsView, bucket=self._bucket, names=self._names)
                self._fetched = dict(zip(self._names, found, strict=True))
            except Exception as error:
                self._fetched = error
        if isinstance(self._fetched, Exception):
            raise self._fetched
        return self._fetched[name]


@strawberry.type(description="A stored object. Its bytes are served by S3 and REST.")
class Object:
    key: str
    size: Int64
    etag: str
    last_modified: DateTime
    storage_class: str
    name: strawberry.Private[Name]
    page: strawberry.Private[PageDetails]

    @strawberry.field(description=_NOT_READABLE, metadata=LARGE)
    def tags(self) -> StringMap | None:
        tags = self.page.of(self.name).tags
        return None if tags is None else StringMap(tags)

    @strawberry.field(description=_NOT_READABLE, metadata=LARGE)
    def metadata(self) -> StringMap | None:
        stored = self.page.of(self.name).metadata
        if stored is None:
            return None
        return StringMap({name: _text(value) for name, value in stored.items()})

    @strawberry.field(description="Null if it has none, or the caller may not read it.")
    def content_type(self) -> str | None:
        stored = (self.page.of(self.name).headers or {}).get("content-type")
        return stored and _text(stored)

    @classmethod
    def of_row(cls, row: Row, version_id: str | None, page: PageDetails) -> Object:
        return cls(**_listed(row), name=(row["key"], version_id), page=page)


@strawberry.type(description="A version of an object, or a delete marker.")
class Version(Object):
    version_id: str
    is_latest: bool
    is_delete_marker: bool

    @classmethod
    def of_version_row(cls, row: Row, page: PageDetails) -> Version:
        return cls(
            **_listed(row),
            version_id=row["version_id"],
            is_latest=row["is_latest"],
            is_delete_marker=row["is_delete_marker"],
            name=(row["key"], row["version_id"]),
            page=page,
        )


def _listed(row: Row) -> Row:
    return {name: row[name] for name in ("key", "size", "etag", "last_modified", "storage_class")}


@strawberry.type(description="A current object that a search found.")
class Match:
    key: str
    version_id: str
    size: Int64
    etag: str
    last_modified: DateTime
    storage_class: str
    content_type: str | None
    metadata: StringMap = strawberry.field(metadata=LARGE)
    tags: StringMap | None = strawberry.field(description=_NOT_READABLE, metadata=LARGE)
