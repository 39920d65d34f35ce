"""A bucket of another objstore, which keeps ids, times, order and ETags."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import TypeVar

import msgspec

from core.io import bridge
from core.io.streams import SMALL, Body
from replication import framing
from replication.errors import Refused
from replication.inventory import AFTER_KEY, Entry
from replication.manifest import DIGEST_HEADER, SUBRESOURCE, VERSIONS_HEADER, Manifest, Progress
from replication.models import Remote
from replication.targets.base import IdentityTarget
from replication.targets.http import RemoteBucket

T = TypeVar("T")


class ObjstoreTarget(IdentityTarget):
    def __init__(self, remote: Remote, bucket: str, bandwidth: float) -> None:
        super().__init__()
        self._http = RemoteBucket(remote, bucket, bandwidth)
        self._versions: list[str] | None = None

    async def takes_pieces(self) -> bool:
        """Asked in each run of the job, so that an upgrade of the remote is noticed."""
        if self._versions is None:
            headers = await self._http.service_headers(SUBRESOURCE)
            self._versions = headers.get(VERSIONS_HEADER, "1").replace(",", " ").split()
        return "2" in self._versions

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        await self._post(key, manifest, content)

    async def send_piece(self, key: str, manifest: Manifest, content: Body) -> Progress:
        return _decode(await self._post(key, manifest, content), Progress)

    def entries(self, after: str) -> Iterator[Entry]:
        position = (after, AFTER_KEY)
        while rows := self._page(*position):
            if (rows[-1].key, rows[-1].rank) <= position:
                raise Refused("The remote's listing does not advance.")
            yield from rows
            position = (rows[-1].key, rows[-1].rank)

    async def close(self) -> None:
        await self._http.close()

    async def _post(self, key: str, manifest: Manifest, content: Body) -> bytes:
        text = msgspec.json.encode(manifest)
        headers = {
            DIGEST_HEADER: hashlib.sha256(text).hexdigest(),
            "content-length": str(framing.length(text, manifest)),
        }
        pieces = framing.encode(text, manifest, content)
        is_small = manifest.request_bytes <= SMALL
        body = b"".join([one async for one in pieces]) if is_small else pieces
        return (await self._http.request("POST", key, {SUBRESOURCE: ""}, headers, body))[1]

    def _page(self, key: str, rank: int) -> list[Entry]:
        query = {SUBRESOURCE: "", "key-marker": key, "marker": str(-rank)}
        return _decode(bridge.run(self._http.request("GET", "", query))[1], list[Entry])


def _decode(document: bytes, shape: type[T]) -> T:
    try:
        return msgspec.json.decode(document, type=shape)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise Refused(f"The remote's answer is not valid: {error}.") from None
