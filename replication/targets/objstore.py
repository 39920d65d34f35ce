"""A bucket of another objstore, which keeps ids, times, order and ETags."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

import msgspec

from core.io import bridge
from core.io.streams import SMALL, Body
from replication import framing
from replication.inventory import AFTER_KEY, Entry
from replication.manifest import DIGEST_HEADER, SUBRESOURCE, Manifest
from replication.targets.http import HttpTarget


class ObjstoreTarget(HttpTarget):
    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        text = msgspec.json.encode(manifest)
        headers = {
            DIGEST_HEADER: hashlib.sha256(text).hexdigest(),
            "content-length": str(framing.OVERHEAD_BYTES + len(text) + manifest.body_bytes),
        }
        pieces = framing.encode(text, content)
        body = pieces if manifest.body_bytes > SMALL else b"".join([one async for one in pieces])
        await self.request("POST", key, {SUBRESOURCE: ""}, headers, body)

    def entries(self, after: str) -> Iterator[Entry]:
        rows = self._page(after, AFTER_KEY)
        while rows:
            yield from rows
            rows = self._page(rows[-1].key, rows[-1].rank)

    def _page(self, key: str, rank: int) -> list[Entry]:
        query = {SUBRESOURCE: "", "key-marker": key, "marker": str(-rank)}
        return msgspec.json.decode(bridge.run(self.request("GET", "", query))[1], type=list[Entry])
