"""gzip for the text of websites, with a cache of the results."""

from __future__ import annotations

import asyncio
import gzip
from collections import OrderedDict
from weakref import WeakKeyDictionary

from objects.metadata.found import VersionView
from objects.services.versions.read import Readable
from objects.store import Store
from objects.values.content_coding import accepts_gzip, is_compressible
from objstore_api.s3.wire import Call

MAX_BYTES = 8 << 20
CACHE_BYTES = 16 << 20
_ENTRY_BYTES = 400
_AT_ONCE = 2


class _Cache:
    def __init__(self) -> None:
        self.slots = asyncio.Semaphore(_AT_ONCE)
        self._bodies: OrderedDict[object, bytes] = OrderedDict()
        self._bytes = 0

    def get(self, key: object) -> bytes | None:
        if key in self._bodies:
            self._bodies.move_to_end(key)
        return self._bodies.get(key)

    def put(self, key: object, body: bytes) -> None:
        if key not in self._bodies:
            self._bodies[key] = body
            self._bytes += len(body) + _ENTRY_BYTES
        while self._bytes > CACHE_BYTES:
            self._bytes -= len(self._bodies.popitem(last=False)[1]) + _ENTRY_BYTES


_caches: WeakKeyDictionary[asyncio.AbstractEventLoop, _Cache] = WeakKeyDictionary()


def negotiate(call: Call, version: VersionView, headers: dict[str, str]) -> bool:
    """Whether to compress. Adds `Vary` to the headers of a page for which that depends."""
    if version.size > MAX_BYTES or not is_compressible(version.size, headers):
        return False
    headers["vary"] = "Accept-Encoding"
    return accepts_gzip(call.headers)


async def compressed(store: Store, readable: Readable) -> bytes:
    version = readable.version
    await readable.require_key(store)  # a disabled key must also stop what is cached
    loop, key = asyncio.get_running_loop(), (readable.bucket.id, version.id, version.etag)
    if loop not in _caches:
        _caches[loop] = _Cache()
    cache = _caches[loop]
    if (body := cache.get(key)) is not None:
        return body
    async with cache.slots:
        if (body := cache.get(key)) is None:
            reading, text = await readable.open(store), bytearray()
            try:
                while piece := await reading.next():
                    text += piece
            finally:
                await reading.close()
            body = await asyncio.to_thread(gzip.compress, text, 6, mtime=0)
            if readable.large is None:  # segments must be authorized at each read
                cache.put(key, body)
    return body
