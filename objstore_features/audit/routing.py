"""Reaches a trail's target bucket in whichever cell it is now."""

from __future__ import annotations

import asyncio
from dataclasses import asdict
from typing import Any
from uuid import UUID

import orjson

from objects.services import other_cells
from objects.store import Store
from objstore_core.base.errors import CellUnavailable
from objstore_core.base.io.streams import Body, Whole, read_all
from objstore_features.audit import format, target_bucket
from objstore_features.audit.checking import Scan
from objstore_features.audit.models import Trail
from objstore_features.namespace import membership
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.pool import pool_of

Json = dict[str, Any]

_FIELDS = ("id", "name", "tenant_id", "account_id", "canonical_id", "document")
_TIMEOUT_S = 60.0


async def write(store: Store, trail: Trail, name: str, content: str) -> None:
    """`target_bucket.write` at the bucket's home."""
    if cell := await _other_cell(store, trail):
        await _call(store, cell, write_audit_file.__name__, trail, content.encode(), name=name)
    else:
        await target_bucket.write(store, trail, name, content)


async def scan_page(store: Store, trail: Trail, scan: Scan) -> Scan:
    """`target_bucket.scan_page` at the bucket's home."""
    if cell := await _other_cell(store, trail):
        return Scan(
            **await _call(store, cell, scan_audit_files.__name__, trail, orjson.dumps(scan))
        )
    return await target_bucket.scan_page(store, trail, scan)


@calls.operation
async def write_audit_file(store: Store, data: Body, trail: Json, name: str) -> None:
    content = await read_all(data, format.MAX_FILE_BYTES)
    await target_bucket.write(store, _parse(trail), name, content.decode())


@calls.operation
async def scan_audit_files(store: Store, data: Body, trail: Json) -> Json:
    scan = Scan(**orjson.loads(await read_all(data, format.MAX_FILE_BYTES)))
    return asdict(await target_bucket.scan_page(store, _parse(trail), scan))


async def _other_cell(store: Store, trail: Trail) -> str | None:
    name = trail.settings.target_bucket
    return (await other_cells.homes_elsewhere(store, [name])).get(name)


async def _call(
    store: Store, cell: str, operation: str, trail: Trail, data: bytes, **arguments: Any
) -> Any:
    pool = pool_of(await store.ask(membership.require), cell)
    arguments["trail"] = {name: getattr(trail, name) for name in _FIELDS}
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            return await (await calls.request(pool, operation, arguments, Whole(data))).json()
    except TimeoutError:
        raise CellUnavailable(f"The cell {cell} did not answer in time.") from None


def _parse(sent: Json) -> Trail:
    return Trail(**sent | {name: UUID(sent[name]) for name in ("id", "tenant_id")})
