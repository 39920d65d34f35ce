"""Copies, batch items, deletes and usage across cells, as `objects.services.other_cells` asks.

The cell that has authenticated a client names its credential, and the other cell authorizes it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import asdict, fields
from datetime import datetime
from importlib import import_module
from typing import Any
from uuid import UUID

import msgspec
import orjson

from objects.access.copies import Source
from objects.access.requester import Requester
from objects.engine import reading
from objects.engine.reading import Reading
from objects.metadata.found import VersionView
from objects.segments import Stream
from objects.services import buckets, copy
from objects.services.batches import batch
from objects.services.batches.batch_plan import Item
from objects.services.reports import usage
from objects.store import Store
from objects.values.client import ClientInfo
from objects.values.envelope import SSE_C, EncryptionRequest
from objstore_core.base import request_context
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import (
    CellUnavailable,
    OperationAborted,
    OperationNotImplemented,
    ServiceUnavailable,
    StoreError,
)
from objstore_core.base.io.streams import Body
from objstore_core.base.ranges import ByteRange
from objstore_features.namespace import membership
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import isolation_error, router_of
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation
from objstore_features.namespace.transport.pool import pool_of

Json = dict[str, Any]

_TOTALS_TIMEOUT_S = 5.0


class RemoteObject:
    def __init__(self, here: Membership, cell: str, asked: Json, described: Json) -> None:
        self._here, self._cell, self._asked = here, cell, asked
        self.shown_version: str | None = described["shown_version"]
        encryption = described["encryption"]
        self.encryption = None if encryption is None else EncryptionRequest(*encryption)
        texts = [orjson.dumps(described[name]).decode() for name in ("headers", "metadata", "tags")]
        self.version = VersionView(
            (
                UUID(described["id"]), True, False, False, described["size"], described["etag"],
                datetime.fromisoformat(described["last_modified"]), *texts, None, None,
                described["storage_class"], "", None, None,
            )
        )  # fmt: skip

    async def open(self, store: Store, part: ByteRange | None = None) -> Reading:
        start, stop = (0, self.version.size) if part is None else (part.start, part.stop)
        wanted = {"asked": self._asked, "etag": self.version.etag, "start": start, "stop": stop}
        response = await calls.request(
            pool_of(self._here, self._cell), read_source.__name__, wanted
        )
        return Reading(self.version, start, stop, None, response)


async def find_source(
    store: Store,
    who: Requester,
    cell: str,
    source: Source,
    *,
    conditions: Mapping[str, str],
    source_key: bytes | None,
    kind: str,
    copies_tags: bool,
) -> RemoteObject:
    here = await _membership(store)
    asked = {
        "who": _export(who),
        "source": asdict(source),
        "conditions": dict(conditions),
        "source_key": source_key and source_key.hex(),
        "kind": kind,
        "copies_tags": copies_tags,
    }
    described = await calls.acall(here, cell, describe_source.__name__, asked=asked)
    return RemoteObject(here, cell, asked, described)


async def run_item(
    store: Store, who: Requester, cell: str, item: Json, dry_run: bool
) -> tuple[str, str | None]:
    arguments: Json = {"who": _export(who), "item": item, "dry_run": dry_run}
    here, name = await _membership(store), run_batch_item.__name__
    status, version_id = await calls.acall(here, cell, name, timeout_s=None, **arguments)
    return status, version_id


async def next_seq(store: Store, cell: str) -> int | None:
    try:
        return int(await calls.acall(await _membership(store), cell, next_version_seq.__name__))
    except OperationNotImplemented:
        return None


async def delete_listed(store: Store, who: Requester, cell: str, bucket: str, key: str) -> None:
    arguments: Json = {"who": _export(who), "bucket": bucket, "key": key}
    await calls.acall(await _membership(store), cell, delete_path.__name__, **arguments)


async def call_file_service(
    store: Store, who: Requester, cell: str, service: str, bucket: str, key: str, arguments: Json
) -> calls.Response:
    """`objects.services.files.dispatch.run` at a cell. The argument `body` travels as data."""
    body = arguments.get("body")
    sent = {"who": _export(who), "service": service, "bucket": bucket, "key": key}
    sent["arguments"] = arguments if body is None else arguments | {"body": None}
    pool = pool_of(await _membership(store), cell)
    return await calls.request(pool, run_file_service.__name__, sent, body)


async def totals(store: Store, homes: Mapping[UUID, str]) -> dict[UUID, dict[str, int]]:
    here = await _membership(store)

    async def of_cell(cell: str) -> list[Any]:
        ids = [bucket_id for bucket_id, home in homes.items() if home == cell]
        try:
            name = bucket_totals.__name__
            return list(await calls.acall(here, cell, name, timeout_s=_TOTALS_TIMEOUT_S, ids=ids))
        except StoreError:
            return []

    answers = await asyncio.gather(*map(of_cell, set(homes.values())))
    return {UUID(bucket_id): counted for answer in answers for bucket_id, counted in answer}


@operation
async def describe_source(store: Store, _: Body, asked: Json) -> Json:
    found, version, _large = await _authorize(store, asked, is_logged=True)
    envelope, bucket = version.encryption, found.bucket
    assert bucket is not None
    kept = None if envelope is None or envelope.mode == SSE_C else envelope.as_request()
    names = ("id", "size", "etag", "last_modified", "headers", "metadata", "tags", "storage_class")
    return {name: getattr(version, name) for name in names} | {
        "shown_version": version.wire_id if bucket.versioning else None,
        "encryption": kept and (kept.mode, kept.key_id, kept.context, kept.bucket_key),
    }


@operation
async def read_source(
    store: Store, _: Body, asked: Json, etag: str, start: int, stop: int
) -> Stream:
    _found, version, large = await _authorize(store, asked, is_logged=False)
    if version.etag != etag or stop > version.size:
        raise OperationAborted("The source was overwritten during the copy. Try again.")
    if large is not None:
        return await large.open(store, ByteRange(start, stop))
    return await reading.open_version(store, version, ByteRange(start, stop), _source_key(asked))


@operation
async def run_batch_item(store: Store, _: Body, who: Json, item: Json, dry_run: bool) -> list[Any]:
    wanted = msgspec.convert(item, Item)
    await _require_home(store, wanted.destination[0])
    (result,) = await batch.run(store, _import(who), [wanted], dry_run=dry_run)
    if result.error is not None:
        raise result.error
    return [result.status, result.new_version_id]


@operation
async def next_version_seq(store: Store, _: Body) -> int:
    return int((await store.lanes.fetch(MISC, "SELECT nextval('version_seq')"))[0][0])


@operation
async def delete_path(store: Store, _: Body, who: Json, bucket: str, key: str) -> None:
    await _require_home(store, bucket)
    if key:
        # By name: a store without Swift does not load its services.
        updates = import_module("objects.services.containers.updates")
        await updates.delete_listed(store, _import(who), bucket, key)
    else:
        await buckets.delete(store, _import(who), bucket)


@operation
async def run_file_service(
    store: Store, data: Body, who: Json, service: str, bucket: str, key: str, arguments: Json
) -> Any:
    if (here := await _membership(store)).is_isolated:
        raise isolation_error(here)
    try:
        await _require_home(store, bucket)
    except CellUnavailable as error:  # which would mean that the service may have run
        raise ServiceUnavailable(error.message) from None
    if "body" in arguments:
        arguments["body"] = data
    # By name: a store without SFTP does not load its services.
    dispatch = import_module("objects.services.files.dispatch")
    result = await dispatch.run(store, _import(who), service, bucket, key, arguments)
    return result if isinstance(result, Reading) else msgspec.to_builtins(result)


@operation
def bucket_totals(ids: list[str]) -> list[tuple[UUID, dict[str, int]]]:
    found = usage.of_buckets([UUID(bucket_id) for bucket_id in ids])
    return [(bucket_id, asdict(counted)) for bucket_id, counted in found.items()]


async def _authorize(store: Store, asked: Json, *, is_logged: bool) -> copy.LocalSource:
    source = Source(**asked["source"])
    await _require_home(store, source.bucket)
    options = copy.CopyOptions(source_conditions=asked["conditions"], source_key=_source_key(asked))
    kind = asked["kind"] if is_logged else None
    return await copy.read_for_other_cell(
        store, _import(asked["who"]), source, options, kind, copies_tags=asked["copies_tags"]
    )


async def _require_home(store: Store, bucket: str) -> None:
    """Two cells that disagree about a home must not ask each other in turn."""
    # Through the router, so that a bucket between two homes is unavailable rather than missing.
    here = await _membership(store)
    to = await router_of(store).of_bucket(here, bucket)
    if to is not None and to.cell != here.cell:
        raise CellUnavailable(f"The bucket {bucket} has just changed its home. Try again.")


def _source_key(asked: Json) -> bytes | None:
    return bytes.fromhex(asked["source_key"]) if asked["source_key"] else None


async def _membership(store: Store) -> Membership:
    """Workers keep none."""
    here = membership.current
    if here is None:
        here = membership.parse((await store.lanes.fetch(MISC, membership.SNAPSHOT))[0][0])
    assert here is not None
    return here


def _export(who: Requester) -> Json:
    return {
        "credential": who.credential,
        "client": {one.name: getattr(who.client, one.name) for one in fields(ClientInfo)},
        "is_operator": who.is_operator,
        "confined_to": who.confined_to,
        "context": request_context.current_fields(),
    }


def _import(sent: Json) -> Requester:
    """Each operation runs in a task of its own, so the context needs no reset."""
    if sent["context"]:
        request_context.current.set(request_context.RequestContext(*sent["context"]))
    return Requester(
        sent["credential"],
        ClientInfo(**sent["client"]),
        is_operator=sent["is_operator"],
        confined_to=sent["confined_to"] and UUID(sent["confined_to"]),
    )
