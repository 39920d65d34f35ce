"""DELETE of an object, of a static large object with its segments, and of a list of paths."""

from __future__ import annotations

import asyncio
from collections import Counter

from buckets import directory
from objects.access.requester import Requester
from objects.services import buckets, other_cells
from objects.services.containers import containers, manifests, updates
from objects.store import Store
from objstore_api.swift import reports, whole_segments
from objstore_api.swift.capabilities import MAX_BULK_DELETES
from objstore_api.swift.request import Request, decoded_path
from objstore_api.swift.response import Response, status_line, status_of
from objstore_core.base import namespace
from objstore_core.base.errors import (
    AccessDenied,
    EntityTooLarge,
    InvalidArgument,
    NoSuchBucket,
    NoSuchKey,
    StoreError,
)
from objstore_core.base.io import progress
from objstore_core.base.io.streams import read_all

_MAX_BODY_BYTES = 16 << 20
_AT_ONCE = 64


async def delete(request: Request, store: Store) -> Response:
    if "x-if-delete-at" in request.headers:
        raise InvalidArgument("X-If-Delete-At is not supported.")
    if request.query.get("multipart-manifest") != "delete":
        try:
            await updates.delete(store, request.who, request.bucket, request.key)
        except NoSuchKey:
            if whole_segments.parse(request.key)[1] is None:
                raise
        return Response(204)
    deletion = _Deletion(request, store)
    for paths in await manifests.deletion_order(store, request.who, request.bucket, request.key):
        if not deletion.errors:  # a manifest stays while it is the only list of what is left
            await deletion.run(paths)
    if not deletion.errors:
        await deletion.run([f"/{request.container}/{request.key}"])
    return deletion.report()


async def bulk_delete(request: Request, store: Store) -> Response:
    """The body has one percent-encoded `container/object` or `container` on each line."""
    if request.caller is None:
        raise AccessDenied()
    body = await request.body(_MAX_BODY_BYTES, store.config.home / "tmp")
    text = (await read_all(body, _MAX_BODY_BYTES)).removeprefix(b"\xef\xbb\xbf")
    lines = [line.strip() for line in text.split(b"\n") if line.strip()]
    if len(lines) > MAX_BULK_DELETES:
        raise EntityTooLarge(f"Maximum Bulk Deletes: {MAX_BULK_DELETES} per request")
    if not lines:
        raise InvalidArgument("The body names nothing to delete.")
    paths = list(dict.fromkeys(decoded_path(line) for line in lines))
    deletion = _Deletion(request, store)
    await deletion.run([path for path in paths if _split(path)[1]])
    await deletion.run([path for path in paths if not _split(path)[1]])
    return deletion.report()


def _split(path: str) -> tuple[str, str]:
    container, _, key = path.lstrip("/").partition("/")
    return container, key


async def _delete_in_any_cell(store: Store, who: Requester, bucket: str, key: str) -> None:
    """A bucket of another cell must not pass for one that is already gone."""
    if namespace.shared is not None and (
        homes := await other_cells.homes_elsewhere(store, [bucket])
    ):
        await other_cells.connect().delete_listed(store, who, homes[bucket], bucket, key)
        return
    try:
        if key:
            await updates.delete_listed(store, who, bucket, key)
        else:
            await buckets.delete(store, who, bucket)
    except NoSuchBucket:
        if await other_cells.has_bucket(store, bucket):
            raise directory.unavailable(bucket) from None
        raise


class _Deletion:
    """Deletes paths of the request's account, each with its own outcome."""

    def __init__(self, request: Request, store: Store) -> None:
        self._request, self._store = request, store
        self._buckets: dict[str, str] = {}
        self._statuses: Counter[int] = Counter()
        self.errors: list[tuple[str, str]] = []

    async def run(self, paths: list[str]) -> None:
        for start in range(0, len(paths), _AT_ONCE):
            await asyncio.gather(*map(self._delete, paths[start : start + _AT_ONCE]))
            progress.advance()

    def report(self) -> Response:
        status = 200 if not self.errors else 502 if max(self._statuses) >= 500 else 400
        fields: dict[str, str | int] = {
            "Number Deleted": self._statuses[204],
            "Number Not Found": self._statuses[404],
            "Response Status": status_line(status),
            "Response Body": "",
        }
        kind = reports.media_type(self._request)
        body = reports.render(kind, "delete", fields, sorted(self.errors))
        return Response(200, {"content-type": f"{kind}; charset=utf-8"}, body)

    async def _delete(self, path: str) -> None:
        store, who, status = self._store, self._request.who, 204
        container, key = _split(path)
        try:
            if container not in self._buckets:
                tenant_id = self._request.tenant_id
                self._buckets[container] = await containers.bucket_name(
                    store, who, tenant_id, container
                )
            await _delete_in_any_cell(store, who, self._buckets[container], key)
        except StoreError as error:
            status = status_of(error, self._request)
        self._statuses[status] += 1
        if status not in (204, 404):
            self.errors.append((path, status_line(status)))
