"""`GET /?events=` and `GET /bucket?events=`: a stream of events, one JSON document on each line."""

from __future__ import annotations

import asyncio
from time import monotonic

import orjson

from objects.store import Store
from objstore_api.s3.request.paging import number
from objstore_api.s3.request.target import all_values
from objstore_api.s3.wire import Call, Reply
from objstore_core.base.errors import OperationNotImplemented
from objstore_core.base.io import progress
from objstore_features.events.listening import listener as listening

OPERATIONS = frozenset({"ListenBucketNotification", "ListenNotification"})
# Keeps proxies from closing the connection, and finds clients that have gone.
_MAX_SILENCE_S = 5
_HEADERS = (
    (b"content-type", b"text/event-stream"),
    (b"x-accel-buffering", b"no"),  # nginx
)


async def listen(call: Call, store: Store) -> Reply:
    query = call.query
    selection = listening.Selection(
        events=all_values(call.raw_query, b"events"),
        prefix=query.get("prefix"),
        suffix=query.get("suffix", ""),
    )
    if call.auth_type == "REST-QUERY-STRING":
        raise OperationNotImplemented("A presigned URL cannot listen: the stream would outlive it.")
    silence_s, heartbeat = _MAX_SILENCE_S, b" "
    if "ping" in query:
        silence_s = min(silence_s, number("ping", query["ping"], least=1, most=2**31))
        heartbeat = b'{"Records":null}\n'
    listener = await listening.listen(store, call.who, call.bucket, selection)
    if (request := asyncio.current_task()) is not None:
        # The response may fail before its body is begun, and then nothing closes that.
        request.add_done_callback(lambda _: listener.close())
    return Reply(200, list(_HEADERS), _Lines(listener, silence_s, heartbeat))


class _Lines:
    def __init__(self, listener: listening.Listener, silence_s: float, heartbeat: bytes) -> None:
        self._listener, self._silence_s, self._heartbeat = listener, silence_s, heartbeat
        self._heartbeat_at = 0.0

    async def next(self) -> bytes:
        progress.pause()
        lines = b""
        while not lines and (left_s := self._heartbeat_at - monotonic()) > 0:
            records = await self._listener.receive(left_s)
            if records is None:
                return b""
            lines = b"".join(orjson.dumps({"Records": [record]}) + b"\n" for record in records)
        self._heartbeat_at = monotonic() + self._silence_s
        return lines or self._heartbeat

    async def close(self) -> None:
        self._listener.close()
