"""NATS: an event is delivered when JetStream has stored it, or else when the server has read it."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any

import orjson
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.errors import MaxPayloadError, NoServersError

from objstore_features.events.brokers import nats_credentials, tls
from objstore_features.events.brokers.address import Address
from objstore_features.events.brokers.publisher import Batch
from objstore_features.events.senders import Destination, SendFailed

_CLOSE_S = 1.0
_MESSAGE_TOO_LARGE = 10054


class NatsPublisher:
    """The client has a private event loop, which runs only during a call."""

    def __init__(self, address: Address, destination: Destination) -> None:
        self._address, self._destination = address, destination
        self._runner = asyncio.Runner(loop_factory=asyncio.SelectorEventLoop)
        self._client = Client()
        self._inbox = ""
        self._sent = 0
        self._replies: asyncio.Queue[Msg] = asyncio.Queue()
        self._error: Exception | None = None
        self._publishing: asyncio.Task[Any] | None = None

    def connect(self, batch: Batch) -> None:
        try:
            self._run(batch.remaining_s(), self._connect())
        except NoServersError as error:
            raise self._error or error from None
        # The client keeps the error of a server that it tried before this one.
        self._error = self._client._err = None

    def publish(self, batch: Batch) -> None:
        try:
            self._run(batch.remaining_s(), self._publish(batch))
        except asyncio.CancelledError:
            raise self._failure() from None

    def close(self) -> None:
        with self._runner:
            self._run(_CLOSE_S, self._client.close())

    def _run(self, timeout_s: float, work: Coroutine[Any, Any, None]) -> None:
        self._runner.get_loop().run_until_complete(asyncio.wait_for(work, timeout_s))

    async def _connect(self) -> None:
        address, destination = self._address, self._destination
        signing: dict[str, Any] = {}
        if destination.credentials:
            credentials = nats_credentials.parse(destination.credentials)
            signing["signature_cb"] = credentials.sign
            if credentials.jwt:
                signing["user_jwt_cb"] = credentials.jwt.encode
            else:
                self._client._public_nkey = credentials.public_key  # it has no parameter
        await self._client.connect(
            [f"{address.scheme}://{server}" for server in address.servers],
            name="objstore",
            user=address.username or None,
            password=address.password or None,
            token=destination.token or None,
            tls=tls.client_context(destination) if address.uses_tls else None,
            tls_handshake_first=destination.tls_handshake_first,
            # After a reconnection, a flush would vouch for messages that were lost before it.
            allow_reconnect=False,
            max_reconnect_attempts=1,
            reconnect_time_wait=0,
            connect_timeout=4,
            error_cb=self._on_error,
            closed_cb=self._interrupt,
            **signing,
        )
        if destination.jetstream:
            self._inbox = self._client.new_inbox()
            await self._client.subscribe(f"{self._inbox}.*", cb=self._replies.put)

    async def _publish(self, batch: Batch) -> None:
        self._publishing = asyncio.current_task()
        pending: dict[str, str] = {}
        for key, body, _ in batch.unanswered():
            self._sent += 1
            reply_to = f"{self._inbox}.{self._sent}"
            try:
                await self._client.publish(
                    self._destination.subject, body, reply_to if self._inbox else ""
                )
                pending[reply_to] = key
            except MaxPayloadError:
                reason = "The event is larger than the server's max_payload."
                batch.results[key] = SendFailed(reason, is_rejection=True)
        if self._destination.jetstream:
            await self._collect_acknowledgements(batch, pending)
            return
        # The client writes its ping ahead of the messages in its buffer, so only a second counts.
        await self._client.flush()
        await self._client.flush()
        # A server reports a denied subject before it answers the flush.
        if self._client.last_error or not self._client.is_connected:
            raise self._failure()
        batch.results.update(dict.fromkeys(pending.values()))

    async def _collect_acknowledgements(self, batch: Batch, pending: dict[str, str]) -> None:
        while pending:
            reply = await self._replies.get()
            if (reply.headers or {}).get("Status") == "503":
                subject = self._destination.subject
                raise SendFailed(f"No JetStream stream takes the subject {subject}. Create one.")
            if reply.subject not in pending:
                continue
            # Anything else is the reply of an ordinary subscriber.
            match _json(reply.data):
                case {"error": {"description": reason} as error}:
                    batch.results[pending.pop(reply.subject)] = SendFailed(
                        f"JetStream refused the event: {reason!r}",
                        is_rejection=error.get("err_code") == _MESSAGE_TOO_LARGE,
                    )
                case {"stream": str(), "seq": int(sequence)} if sequence > 0:
                    batch.results[pending.pop(reply.subject)] = None

    async def _on_error(self, error: Exception) -> None:
        self._error = error
        await self._interrupt()

    async def _interrupt(self) -> None:
        if self._publishing is not None:
            self._publishing.cancel()

    def _failure(self) -> Exception:
        return self._client.last_error or self._error or SendFailed("The connection was closed.")


def _json(data: bytes) -> Any:
    try:
        return orjson.loads(data)
    except ValueError:
        return None
