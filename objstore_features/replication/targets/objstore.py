"""A bucket of another objstore, which keeps ids, times, order and ETags."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from typing import TypeVar

import msgspec

from objstore_core.base.io import bridge
from objstore_core.base.io.streams import SMALL, Body
from objstore_features.replication.errors import Denied, Refused
from objstore_features.replication.formats import framing
from objstore_features.replication.formats.batch_format import Item
from objstore_features.replication.formats.inventory import AFTER_KEY, Entry
from objstore_features.replication.formats.manifest import (
    DIGEST_HEADER,
    HISTORY_HEADER,
    SUBRESOURCE,
    VERSIONS_HEADER,
    WITH_AMENDMENTS,
    WITH_HISTORY,
    Manifest,
    Progress,
)
from objstore_features.replication.models import Remote
from objstore_features.replication.targets.base import IdentityTarget
from objstore_features.replication.targets.batcher import Batcher
from objstore_features.replication.targets.http import RemoteBucket
from objstore_features.replication.transfers.changes import Change

T = TypeVar("T")

# In bytes per second. Single requests can use up a lower limit, and do so more evenly.
_MIN_BATCH_BANDWIDTH = 1 << 20
# A listing from here is empty.
_LAST_KEY = "\U0010ffff" * 4


class ObjstoreTarget(IdentityTarget):
    def __init__(self, remote: Remote, bucket: str, bandwidth: float) -> None:
        super().__init__()
        self._http = RemoteBucket(remote, bucket, bandwidth)
        self._versions: list[str] | None = None
        self._batcher = Batcher(self._http)
        self._is_throttled = 0 < bandwidth < _MIN_BATCH_BANDWIDTH
        self._batched_keys: set[str] = set()

    @property
    def takes_batches(self) -> bool:
        """Known from the response to a single change, so a light load costs no extra request."""
        return "3" in (self._versions or ()) and self._batcher.is_usable and not self._is_throttled

    async def apply_in_batch(self, change: Change) -> bool:
        self._batched_keys.add(change.transfer.key)
        try:
            return await self.apply(change)
        finally:
            self._batched_keys.remove(change.transfer.key)

    async def takes_pieces(self) -> bool:
        """Asked in each run of the job, so that an upgrade of the remote is noticed."""
        if self._versions is None:
            self._versions = _versions(await self._http.service_headers(SUBRESOURCE))
        return "2" in self._versions

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        if key in self._batched_keys:
            text = msgspec.json.encode(manifest)
            body = b"".join([one async for one in framing.encode(text, manifest, content)])
            await self._batcher.send(Item(key, hashlib.sha256(text).hexdigest(), body))
        else:
            await self._post(key, manifest, content)

    async def send_piece(self, key: str, manifest: Manifest, content: Body) -> Progress:
        return _decode(await self._post(key, manifest, content), Progress)

    def history(self) -> tuple[str, bool]:
        """The name of the destination's history, and whether its versions may be listed. Blocks.

        The name is empty if the destination runs an earlier release, or has yet to begin one.
        """
        headers = bridge.run(self._http.service_headers(f"{SUBRESOURCE}&{WITH_HISTORY}"))
        if HISTORY_HEADER not in headers:
            return "", False
        # The bucket may be in another cell than the one that answered.
        query = {SUBRESOURCE: "", WITH_HISTORY: "", "key-marker": _LAST_KEY}
        try:
            return bridge.run(self._http.request("GET", "", query))[0].get(HISTORY_HEADER, ""), True
        except Denied:
            return headers[HISTORY_HEADER], False

    def entries(self, after: str, *, with_amendments: bool = False) -> Iterator[Entry]:
        position = (after, AFTER_KEY)
        while rows := self._page(*position, with_amendments):
            if (rows[-1].key, rows[-1].rank) <= position:
                raise Refused("The remote's listing does not advance.")
            yield from rows
            position = (rows[-1].key, rows[-1].rank)

    async def close(self) -> None:
        await self._batcher.close()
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
        received, document = await self._http.request("POST", key, {SUBRESOURCE: ""}, headers, body)
        if VERSIONS_HEADER in received:
            self._versions = _versions(received)
        return document

    def _page(self, key: str, rank: int, with_amendments: bool = False) -> list[Entry]:
        query = {SUBRESOURCE: "", "key-marker": key, "marker": str(-rank)}
        query |= {WITH_AMENDMENTS: ""} if with_amendments else {}
        return _decode(bridge.run(self._http.request("GET", "", query))[1], list[Entry])


def _versions(headers: Mapping[str, str]) -> list[str]:
    return headers.get(VERSIONS_HEADER, "1").replace(",", " ").split()


def _decode(document: bytes, shape: type[T]) -> T:
    try:
        return msgspec.json.decode(document, type=shape)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise Refused(f"The remote's answer is not valid: {error}.") from None
