"""Reading and replacing the catalog's objects. It trusts its caller.

Each run of the database is a writer with an object of its own. When two histories of a bucket
meet, neither has therefore overwritten the other's catalog, and readers merge them.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from typing import Any, NamedTuple
from uuid import UUID

import orjson
from django.db.models import F

from buckets import control
from buckets.configuration.iceberg import CATALOG_PREFIX, IcebergCatalog
from buckets.values import BucketView
from objects.engine import reading, writing
from objects.metadata.found import Found, Question
from objects.store import Store
from objects.values.draft import Conditions, Draft
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import InternalError, NoSuchKey, PreconditionFailed, SlowDown
from objstore_core.base.io.streams import Whole
from objstore_features.iceberg.state import MAX_READ_BYTES, State

_START, _END = f"{CATALOG_PREFIX}catalog-", ".json.gz"
_OBJECTS = """
SELECT to_char(pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYYMMDD"T"HH24MISSUS'), (
    SELECT json_agg(json_build_array(key, metadata ->> 'counter') ORDER BY key DESC)::text
      FROM version
     WHERE same(bucket_id, %s) AND is_latest AND NOT is_marker
     AND key > %s AND key < %s AND key LIKE %s)
"""
_CACHED = 8
_decoded: OrderedDict[tuple[UUID, UUID], State] = OrderedDict()


class Outdated(Exception):
    """The catalog, the bucket or the caller has changed since it was read. Nothing was written."""


class Stored(NamedTuple):
    state: State
    writer: str
    # The version of the writer's own object, once it has one.
    version: UUID | None


async def load(store: Store, bucket: BucketView) -> Stored:
    """The merge of all objects, of which usually only the newest is read."""
    bounds = (bucket.id, _START, f"{_START}:", f"%{_END}")
    [(writer, listed)] = await store.lanes.fetch(LISTING, _OBJECTS, bounds)
    state, own_version = State(), None
    for key, counter in orjson.loads(listed or "[]"):
        name = key[len(_START) : -len(_END)]
        is_counted = (counter or "").isdecimal()
        if name == writer or not (is_counted and state.includes(name, int(counter))):
            version, other = await _read(store, bucket, key)
            state, own_version = state.merged(other), version if name == writer else own_version
    return Stored(state, writer, own_version)


async def save(
    store: Store,
    found: Found,
    read: Stored,
    state: State,
    *,
    has_grown: bool,
    audit_detail: dict[str, Any] | None = None,
) -> None:
    """Replace what was read, unless it or `found` is `Outdated`."""
    is_first = read.version is None
    draft = Draft(
        headers={"content-type": "application/gzip"},
        metadata={"counter": str(state.clock[read.writer])},
        conditions=Conditions(if_none_match="*" if is_first else None, if_version=read.version),
        is_for_bucket_owner=True,
        ignores_quota=len(state.entries) < len(read.state.entries),
    )
    content = await asyncio.to_thread(state.dumps, has_grown=has_grown)
    found.check = _refuse
    try:
        await writing.put(
            store, found, f"{_START}{read.writer}{_END}", Whole(content), draft, audit_detail
        )
    except PreconditionFailed, NoSuchKey:
        raise Outdated from None


def fence(bucket_id: UUID) -> None:
    """Outdate the saves that began under an earlier writer, by raising the bucket's revision."""
    with control.locked(bucket_id) as bucket:
        bucket.documents.filter(kind=IcebergCatalog.KIND).update(body=F("body"))


async def gather(opened: reading.Reading) -> bytes:
    """All bytes of an open object."""
    content = bytearray()
    try:
        while piece := await opened.next():
            content += piece
    finally:
        await opened.close()
    return bytes(content)


async def _read(store: Store, bucket: BucketView, key: str) -> tuple[UUID, State]:
    found = await store.look(Question(None, bucket.name, key, wants_version=True))
    version = found.version
    if version is None or version.is_marker or found.bucket is None or found.bucket.id != bucket.id:
        raise SlowDown()
    if version.size > MAX_READ_BYTES:
        raise InternalError(f"{key} is too large to be a catalog.")
    if (state := _decoded.pop((bucket.id, version.id), None)) is None:
        content = await gather(await reading.open_version(store, version))
        state = await asyncio.to_thread(State.loads, content)
    _decoded[bucket.id, version.id] = state
    if len(_decoded) > _CACHED:
        _decoded.popitem(last=False)
    return version.id, state


def _refuse(fresh: Found) -> None:
    raise Outdated
