"""AMQP 0-9-1: an event is delivered when the broker has confirmed it and has not returned it."""

from __future__ import annotations

import socket
import ssl
from functools import partial
from itertools import takewhile
from typing import Any
from urllib.parse import unquote

import amqp
from amqp.transport import SSLTransport

from objstore_core.base.io import deadline, linux
from objstore_features.events.brokers import tls
from objstore_features.events.brokers.address import Address
from objstore_features.events.brokers.publisher import Batch, Message
from objstore_features.events.senders import Destination, SendFailed, exceeded_amqp_limit

_PERSISTENT = 2
_HEARTBEAT_S = 60
_CLOSE_S = 1.0
_UNROUTABLE = "The broker has no queue for this exchange and routing key. Create or bind one."
_NACKED = "The broker refused the event. Its queue may be full."


class _TlsTransport(SSLTransport):
    """The library takes no `SSLContext`, and reads certificates only from files."""

    def _wrap_socket(self, sock: socket.socket, context: ssl.SSLContext) -> ssl.SSLSocket:
        return context.wrap_socket(sock, server_hostname=self.host, do_handshake_on_connect=False)

    def _shutdown_transport(self) -> None:
        """Do not wait for the closing alert of a broker that may be silent."""


class _TlsConnection(amqp.Connection):
    def Transport(self, *arguments: Any, **options: Any) -> Any:
        host, connect_timeout, ssl_options, *_ = arguments
        return _TlsTransport(host, connect_timeout, ssl_options)


class AmqpPublisher:
    """Publishes persistent, mandatory messages on one channel in confirm mode."""

    def __init__(self, address: Address, destination: Destination) -> None:
        self._destination = destination
        by_certificate = destination.client_cert and not address.username
        self._connection: Any = (_TlsConnection if address.uses_tls else amqp.Connection)(
            str(address),
            userid=address.username or "guest",
            password=address.password or "guest",
            login_method="EXTERNAL" if by_certificate else "PLAIN",
            virtual_host=unquote(address.path) or "/",
            ssl=address.uses_tls and {"context": tls.client_context(destination)},
            heartbeat=_HEARTBEAT_S,
            client_properties={"connection_name": "objstore"},
            on_blocked=_on_blocked,
        )
        self._channel: Any = None
        self._last_tag = 0
        self._unconfirmed: dict[int, Message] = {}
        self._returned: set[bytes] = set()

    def connect(self, batch: Batch) -> None:
        self._connection.connect_timeout = batch.remaining_s()
        self._connection.connect()
        # With this entry, the library would poll the socket before every message.
        self._connection.client_properties.get("capabilities", {}).pop("connection.blocked", None)
        self._connection.sock.settimeout(batch.remaining_s())
        channel = self._connection.channel()
        if self._destination.exchange_type:
            self._create_missing_exchange(channel)
        channel.confirm_select()
        channel.events["basic_return"].add(self._on_return)
        self._channel = channel

    def publish(self, batch: Batch) -> None:
        self._channel.events["basic_ack"] = {partial(self._on_confirm, batch, True)}
        self._channel.events["basic_nack"] = {partial(self._on_confirm, batch, False)}
        try:
            with deadline.interrupting(self._connection.sock):
                if not self._last_tag:
                    # A blocked broker later queues what each attempt has sent, so start with one.
                    self._send(batch, batch.unanswered()[:1])
                self._send(batch, batch.unanswered())
        except amqp.PreconditionFailed as error:
            if (max_bytes := exceeded_amqp_limit(error)) is not None:
                batch.reject_oversized(str(error), max_bytes)
            raise

    def close(self) -> None:
        try:
            if self._channel is not None and not self._unconfirmed:
                self._connection.sock.settimeout(_CLOSE_S)
                self._connection.close()
        finally:
            self._connection.collect()

    def _create_missing_exchange(self, channel: Any) -> None:
        """One that exists is used as it is. Declaring it with other arguments would be refused."""
        wanted = self._destination
        declare = partial(channel.exchange_declare, wanted.exchange, wanted.exchange_type)
        try:
            declare(passive=True)
        except amqp.NotFound:  # the library has reopened the channel
            declare(durable=not wanted.exchange_transient, auto_delete=wanted.exchange_auto_delete)

    def _send(self, batch: Batch, messages: list[Message]) -> None:
        exchange, routing_key = self._destination.exchange, self._destination.routing_key
        sock = self._connection.sock
        sock.settimeout(batch.remaining_s())
        self._returned.clear()
        linux.tune_tcp(sock, socket.TCP_CORK, True)
        for message in messages:
            self._last_tag += 1
            self._unconfirmed[self._last_tag] = message
            content = amqp.Message(
                message.body,
                content_type="application/json",
                delivery_mode=_PERSISTENT,
                application_headers=message.headers,
            )
            self._channel.basic_publish(content, exchange, routing_key, mandatory=True)
        linux.tune_tcp(sock, socket.TCP_CORK, False)
        while self._unconfirmed:
            self._connection.blocking_read(batch.remaining_s())

    def _on_return(self, error: Exception, exchange: str, routing_key: str, content: Any) -> None:
        """A return has no delivery tag. It precedes the message's confirmation."""
        self._returned.add(bytes(content.body))

    def _on_confirm(self, batch: Batch, is_ack: bool, tag: int, is_multiple: bool) -> None:
        tags = list(takewhile(lambda one: one <= tag, self._unconfirmed)) if is_multiple else [tag]
        for message in map(self._unconfirmed.pop, tags):
            if message.body in self._returned:
                batch.results[message.key] = SendFailed(_UNROUTABLE)
            else:
                batch.results[message.key] = None if is_ack else SendFailed(_NACKED)


def _on_blocked(reason: str) -> None:
    raise SendFailed("The broker blocks publishers, because it is low on memory or disk space.")
