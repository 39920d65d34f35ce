"""Which files a table's snapshots use.

A damaged manifest can crash the decoder, so another process parses them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress

import orjson

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import progress
from objstore_core.base.isolation import python_command
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.storage import gather

MAX_FILES = 1_000_000
MAX_MANIFEST_BYTES = 64 << 20
MANIFEST_TIMEOUT_S = 120
_AVRO_MAGIC = b"Obj\x01"
_readers = asyncio.Semaphore(2)


async def used_keys(files: Files, metadata: Json, snapshots: Sequence[Json]) -> set[str]:
    """The keys of the snapshots' manifest lists, manifests and data, and of the table's statistics.

    A manifest that is missing or is not Avro names nothing. `InvalidRequest` if one is damaged.
    """
    statistics = [
        *(metadata.get("statistics") or ()),
        *(metadata.get("partition-statistics") or ()),
    ]
    used = _keys(files, (one["statistics-path"] for one in statistics))
    lists = _keys(files, (one.get("manifest-list", "") for one in snapshots))
    manifests = _keys(files, (path for one in snapshots for path in one.get("manifests", ())))
    async with _readers:
        process = await asyncio.create_subprocess_exec(
            *python_command("objstore_features.iceberg.manifest_reader"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
            limit=MAX_MANIFEST_BYTES,
        )
        try:
            manifests |= await _named_in(process, files, lists)
            return used | lists | manifests | await _named_in(process, files, manifests)
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.communicate()


async def _named_in(process: asyncio.subprocess.Process, files: Files, keys: set[str]) -> set[str]:
    assert process.stdin is not None
    assert process.stdout is not None
    named: set[str] = set()
    for key in keys:
        progress.advance()
        if not (content := await _read(files, key)).startswith(_AVRO_MAGIC):
            continue
        try:
            async with asyncio.timeout(MANIFEST_TIMEOUT_S):
                process.stdin.write(b"%d\n%b" % (len(content), content))
                named |= _keys(files, orjson.loads(await process.stdout.readline()))
        except OSError, ValueError:
            raise InvalidRequest(f"The manifest {key} cannot be read.") from None
        if len(named) > MAX_FILES:
            raise InvalidRequest(f"The manifests name more than {MAX_FILES:,} files.")
    return named


async def _read(files: Files, key: str) -> bytes:
    try:
        readable = await files.find(key)
    except InvalidRequest:
        return b""
    if readable.version.size > MAX_MANIFEST_BYTES:
        raise InvalidRequest(f"The manifest {key} is larger than {MAX_MANIFEST_BYTES >> 20} MiB.")
    return await gather(await readable.open(files.store))


def _keys(files: Files, locations: Iterable[str]) -> set[str]:
    paths = (one.partition("://")[2].partition("/") for one in locations)
    return {key for bucket, _, key in paths if bucket == files.bucket and "\0" not in key}
