"""Reads a table's earlier metadata files for the repair of its history."""

from __future__ import annotations

import asyncio
import logging

import orjson

from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_core.base.io import progress
from objstore_features.iceberg import names, table_metadata
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.spec import history
from objstore_features.iceberg.spec.repair import Repair

log = logging.getLogger(__name__)

# The warehouse's other changes wait meanwhile.
MAX_FILES = 500
MAX_BYTES = 128 << 20


async def examine(files: Files, stored: Json) -> tuple[Json | None, bool]:
    """The table as it should be, unless it is sound, and whether that could be established.

    An old file on a failed drive or tier must not stop commits, so the next one tries again.
    """
    try:
        return await _repaired(files, stored), True
    except StoreError as error:
        details = {"location": stored["location"], "why": error.message}
        log.warning("The history of an Iceberg table could not be checked", extra=details)
        return None, False


async def _repaired(files: Files, stored: Json) -> Json | None:
    table = await asyncio.to_thread(table_metadata.normalize, stored)
    before, repair = orjson.dumps(table), Repair(table)
    unread, left_bytes = list(table["metadata-log"]), MAX_BYTES
    for _ in range(MAX_FILES):
        if not unread or left_bytes <= 0:
            break
        earlier = await _read(files, unread.pop()["metadata-file"], table)
        await asyncio.to_thread(repair.learn, earlier)
        if earlier is not None:
            unread = unread or list(earlier["metadata-log"])
            left_bytes -= len(orjson.dumps(earlier))
        progress.advance()
    result = await asyncio.to_thread(repair.result, history.now_ms())
    if orjson.dumps(result) == before:
        return None
    log.info("Repairing the history of an Iceberg table", extra={"location": table["location"]})
    return result


async def _read(files: Files, location: str, table: Json) -> Json | None:
    try:
        found = await files.read_earlier_metadata(names.key_of(files.bucket, location))
    except InvalidArgument:
        return None
    if found is None or found.get("table-uuid") != table.get("table-uuid"):
        return None
    return await asyncio.to_thread(_normalize, found)


def _normalize(stored: Json) -> Json | None:
    try:
        return table_metadata.normalize(stored)
    except ValueError, LookupError:
        return None
