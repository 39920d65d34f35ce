"""Requests on a container."""

from __future__ import annotations

from objects.services import buckets
from objects.services.containers import containers
from objects.services.containers.containers import Changes, Container, ListedObject
from objects.store import Store
from objects.values.conditions import told_date
from objects.values.swift_headers import ETAG_SUFFIX, StaticSummary
from objstore_api.swift import listings
from objstore_api.swift.capabilities import STORAGE_POLICY
from objstore_api.swift.request import Request, header_text, header_value
from objstore_api.swift.response import Response, timestamp, written_at
from objstore_core.base.errors import InvalidArgument


async def head(request: Request, store: Store) -> Response:
    container = await containers.describe(store, request.who, request.bucket)
    return listings.render(request, _headers(container), [])


async def get(request: Request, store: Store) -> Response:
    query = listings.parse_query(request)
    container, rows = await containers.list_objects(store, request.who, request.bucket, query)
    items = [_item(row) for row in rows]
    return listings.render(request, _headers(container) if container else {}, items)


async def put(request: Request, store: Store) -> Response:
    if (request.headers.get("x-storage-policy") or STORAGE_POLICY).lower() != STORAGE_POLICY:
        raise InvalidArgument(f"The only storage policy is {STORAGE_POLICY}.")
    request.bucket, is_new = await containers.create(
        store, request.who, request.tenant_id, request.container, _changes(request)
    )
    return Response(201 if is_new else 202, {"x-objstore-bucket": request.bucket})


async def post(request: Request, store: Store) -> Response:
    await containers.update(store, request.who, request.bucket, _changes(request))
    return Response(204)


async def delete(request: Request, store: Store) -> Response:
    await buckets.delete(store, request.who, request.bucket)
    return Response(204)


def _changes(request: Request) -> Changes:
    def acl(kind: str) -> str | None:
        value = request.headers.get(f"x-container-{kind}")
        if value is None:
            return "" if f"x-remove-container-{kind}" in request.headers else None
        return header_text(value)

    return Changes(
        metadata=request.metadata("container"), read_acl=acl("read"), write_acl=acl("write")
    )


def _headers(container: Container) -> dict[str, str]:
    acls = {"x-container-read": container.acl.read, "x-container-write": container.acl.write}
    return {
        "x-container-object-count": str(container.totals.objects),
        "x-container-bytes-used": str(container.totals.bytes),
        "x-timestamp": timestamp(container.bucket.created),
        "last-modified": told_date(container.last_modified),
        "x-storage-policy": STORAGE_POLICY,
        "x-objstore-bucket": container.bucket.name,
        "accept-ranges": "bytes",
        **{name: header_value(acl.text) for name, acl in acls.items() if acl.text},
        **{f"x-container-meta-{name}": value for name, value in container.metadata.items()},
    }


def _item(row: ListedObject | str) -> listings.Item:
    """As in Swift, a dynamic large object is listed with the size of its manifest."""
    if isinstance(row, str):
        return {"subdir": row}
    item: listings.Item = {
        "name": row.key,
        "hash": row.etag.removesuffix(ETAG_SUFFIX),
        "bytes": row.size,
        "content_type": header_text(row.headers.get("content-type", "application/octet-stream")),
        "last_modified": listings.listed_time(written_at(row.version_id, row.last_modified)),
    }
    if (static := StaticSummary.of(row.headers)) is not None:
        item |= {"hash": static.manifest_md5, "bytes": static.size, "slo_etag": f'"{static.etag}"'}
    return item
