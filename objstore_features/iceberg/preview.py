"""The first rows of a table. Another process parses its files, and asks this one for the bytes."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from importlib.util import find_spec

import orjson

from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base.errors import InvalidRequest, SlowDown
from objstore_core.base.install_hints import ICEBERG, PARQUET, install_hint
from objstore_core.base.isolation import python_command
from objstore_core.base.ranges import ByteRange
from objstore_features.iceberg import names, relations
from objstore_features.iceberg.files import Files, Json
from objstore_features.iceberg.names import Name

TIMEOUT_S = 45
MAX_READ_BYTES = 512 << 20
_readers = asyncio.Semaphore(2)


async def first_rows(store: Store, who: Requester, bucket: str, name: Name) -> Json:
    """The `columns` and `rows` of the current snapshot, as text."""
    loaded = await relations.load(store, who, bucket, "table", name)
    if not (find_spec("pyiceberg") and find_spec("pyarrow")):
        raise InvalidRequest(f"Rows need pyiceberg and pyarrow. {install_hint(ICEBERG, PARQUET)}")
    if _readers.locked():
        raise SlowDown("Other previews are running. Try again.")
    async with _readers:
        process = await asyncio.create_subprocess_exec(
            *python_command("objstore_features.iceberg.row_reader"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
            limit=8 << 20,
        )
        try:
            async with asyncio.timeout(TIMEOUT_S):
                return await _serve(process, loaded.warehouse.files(loaded.entry), loaded.metadata)
        except OSError, ValueError:
            raise InvalidRequest("The rows take too much time or memory to read.") from None
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


async def _serve(process: asyncio.subprocess.Process, files: Files, metadata: Json) -> Json:
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(orjson.dumps(metadata) + b"\n")
    left = MAX_READ_BYTES
    while "location" in (message := orjson.loads(await process.stdout.readline())):
        readable = await files.find(names.key_of(files.bucket, message["location"]))
        size = readable.version.size
        start, stop = min(message["start"], size), min(message["stop"], size)
        if (left := left - (stop - start)) < 0:
            raise InvalidRequest(f"A preview reads at most {MAX_READ_BYTES >> 20} MiB.")
        process.stdin.write(b"%d %d\n" % (size, stop - start))
        if start < stop:
            opened = await readable.open(files.store, ByteRange(start, stop))
            try:
                while piece := await opened.next():
                    process.stdin.write(bytes(piece))
                    await process.stdin.drain()
            finally:
                await opened.close()
    if "error" in message:
        raise InvalidRequest(f"The rows cannot be read: {message['error']}")
    return dict(message)
