"""Which containers hold the segments of a bucket's Swift large objects."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from uuid import UUID

from buckets.models import Bucket
from objects import blocking
from objects.engine import reading
from objects.services.large_objects import segments
from objects.store import Store
from objects.values import swift_headers
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import data, items
from objstore_features.namespace.mirror.items import Row

_PAGE = 50_000
# Manifests have no index. The last row of a page says where the next one starts.
_MANIFESTS = f"""
SELECT id, key, rank, is_manifest FROM (
    SELECT id, key, rank, headers ?| %(names)s AS is_manifest, row_number() OVER () AS number
    FROM (SELECT id, key, rank, headers FROM version
          WHERE same(bucket_id, %(bucket)s) AND (key, rank) > (%(key)s, %(rank)s)
          ORDER BY key, rank LIMIT {_PAGE}) page) v
WHERE is_manifest OR number = {_PAGE} ORDER BY number
"""


def containers_of(name: str, bucket_id: UUID, rows: list[Row]) -> set[str]:
    """Those that the manifests among these versions name. Blocking."""
    manifests = [row for row in rows if swift_headers.is_manifest(row["headers"])]
    return blocking.call(_containers_of, name, bucket_id, manifests) if manifests else set()


def search(bucket: Bucket, deadline: float) -> set[str]:
    """The same for a whole bucket. `TimeoutError` after that `time.monotonic()`."""
    found: set[str] = set()
    for ids in _manifest_ids(bucket.id, deadline):
        for start in range(0, len(ids), 100):
            rows = items.versions(bucket.id, ids[start : start + 100])
            found |= containers_of(bucket.name, bucket.id, list(rows.values()))
            _require_time(deadline)
    return found


def _manifest_ids(bucket_id: UUID, deadline: float) -> Iterator[list[UUID]]:
    after = {"key": "", "rank": 0}
    names = list(swift_headers.MANIFESTS)
    while rows := statements.rows(_MANIFESTS, bucket=bucket_id, names=names, **after):
        yield [id_ for id_, _, _, is_manifest in rows if is_manifest]
        after = {"key": rows[-1][1], "rank": rows[-1][2]}
        _require_time(deadline)


def _require_time(deadline: float) -> None:
    if time.monotonic() > deadline:
        raise TimeoutError


async def _containers_of(store: Store, name: str, bucket_id: UUID, rows: list[Row]) -> set[str]:
    found: set[str] = set()
    for row in rows:
        if header := row["headers"].get(swift_headers.DYNAMIC):
            found.add(swift_headers.dynamic_source(header)[0])
        elif version := (await data.find(store, name, bucket_id, row)).version:
            # One that cannot be read here cannot be sent either, which holds the mirror up.
            with suppress(StoreError):
                listed = segments.parse(await _content(await reading.open_version(store, version)))
                found.update(one.place[0] for one in listed if one.name)
    return found


async def _content(opened: reading.Reading) -> bytes:
    if opened.whole is not None:
        return opened.whole
    content = bytearray()
    try:
        while piece := await opened.next():
            content += piece
    finally:
        await opened.close()
    return bytes(content)
