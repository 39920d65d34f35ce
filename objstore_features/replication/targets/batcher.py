"""Combines concurrent small requests to another objstore into batches.

No timer is involved: a batch holds whatever was waiting when a connection became free.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from http import HTTPStatus

import msgspec

from objstore_features.replication.errors import Refused, SendAlone, reason_of
from objstore_features.replication.formats import batch_format
from objstore_features.replication.formats.batch_format import Item, Response, Result
from objstore_features.replication.formats.manifest import DIGEST_HEADER, SUBRESOURCE
from objstore_features.replication.targets.http import RemoteBucket, error_of

log = logging.getLogger("replication.targets.batcher")

CONNECTIONS = 4
# Of a batch's items together. It leaves room for the index within `batch_format.MAX_BODY_BYTES`.
FULL_BYTES = 512 << 10

# None instead of a result means that the batch failed as a whole.
_Waiting = tuple[Item, asyncio.Future[Result | None]]


class Batcher:
    """Its callers bound the queue, and never have two changes of one key in flight."""

    def __init__(self, http: RemoteBucket) -> None:
        # False once a batch has failed or the destination has shown that it is overloaded.
        self.is_usable = True
        self._http = http
        self._queue: deque[_Waiting] = deque()
        self._senders: list[asyncio.Task[None]] = []

    async def send(self, item: Item) -> None:
        """Raises what a request of its own would, or `SendAlone` if the item has no result."""
        future: asyncio.Future[Result | None] = asyncio.get_running_loop().create_future()
        self._queue.append((item, future))
        self._senders = [task for task in self._senders if not task.done()]
        if len(self._senders) < CONNECTIONS:
            self._senders.append(asyncio.create_task(self._drain()))
        result = await future
        if result is None:
            raise SendAlone
        if result.status != HTTPStatus.OK:
            raise error_of(result.status, result.code, result.message)

    async def close(self) -> None:
        """Cancel the requests in flight."""
        for task in self._senders:
            task.cancel()
        await asyncio.gather(*self._senders, return_exceptions=True)

    async def _drain(self) -> None:
        while batch := self._next_batch():
            results = None
            try:
                if self.is_usable:
                    results = await self._post([item for item, _ in batch])
            except Exception as error:
                # An outage, an older gateway, a proxy or one item? Single requests will tell.
                log.warning("Replication batch failed; sending singly: %s", reason_of(error))
            if results is None or any(_is_overload(result) for result in results):
                self.is_usable = False
            for position, (_, future) in enumerate(batch):
                if not future.cancelled():
                    future.set_result(results[position] if results else None)

    def _next_batch(self) -> list[_Waiting]:
        batch: list[_Waiting] = []
        size_bytes = 0
        while self._queue and len(batch) < batch_format.MAX_ITEMS and size_bytes < FULL_BYTES:
            item, future = self._queue.popleft()
            if not future.cancelled():
                batch.append((item, future))
                size_bytes += len(item.body)
        return batch

    async def _post(self, items: list[Item]) -> list[Result]:
        digest, body = batch_format.encode(items)
        _, document = await self._http.request(
            "POST", "", {SUBRESOURCE: ""}, {DIGEST_HEADER: digest}, body
        )
        results = msgspec.json.decode(document, type=Response).results
        if len(results) != len(items):
            raise Refused(f"The remote answered {len(items)} items with {len(results)} results.")
        return results


def _is_overload(result: Result) -> bool:
    return result.status >= 500 or result.status == HTTPStatus.TOO_MANY_REQUESTS
