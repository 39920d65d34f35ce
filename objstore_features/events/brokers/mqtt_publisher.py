"""MQTT: an event is delivered when the broker has acknowledged it at QoS 1."""

from __future__ import annotations

import secrets
import select
import socket
from typing import Any

from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

from objstore_core.base.io import linux
from objstore_features.events.brokers import tls
from objstore_features.events.brokers.address import WEBSOCKET_SCHEMES, Address
from objstore_features.events.brokers.publisher import Batch
from objstore_features.events.senders import Destination, SendFailed

_KEEPALIVE_S = 60
# Unacknowledged messages at a time, unless the broker announces its limit.
_DEFAULT_WINDOW = 100
_PACKET_OVERHEAD_BYTES = 10
_UNSUPPORTED_VERSION = 0x84
_NO_SUBSCRIBERS, _PACKET_TOO_LARGE, _INVALID_PAYLOAD = 0x10, 0x95, 0x99


class _Client(Client):
    def _handle_pubackcomp(self, cmd: Any) -> Any:
        """Mosquitto reports its message_size_limit with a code that paho refuses in a PUBACK."""
        packet = self._in_packet["packet"]
        if packet[2:3] != bytes([_PACKET_TOO_LARGE]):
            return super()._handle_pubackcomp(cmd)
        reason = ReasonCode(PacketTypes.DISCONNECT, identifier=_PACKET_TOO_LARGE)
        properties = Properties(PacketTypes.PUBACK)  # type: ignore[no-untyped-call]
        return self._do_on_publish(int.from_bytes(packet[:2]), reason, properties)


class MqttPublisher:
    """Prefers MQTT 5, in which an acknowledgement can say that a message was refused."""

    def __init__(self, address: Address, destination: Destination) -> None:
        self._address, self._destination = address, destination
        self._client = self._new_client(MQTTProtocolVersion.MQTTv5)
        self._connect_reason: ReasonCode | None = None
        self._limits: object = None
        self._closed_because = ""
        self._pending: dict[int, str] = {}

    def connect(self, batch: Batch) -> None:
        reason = self._handshake(batch)
        # Some older brokers just close the connection.
        if reason is None or reason.value == _UNSUPPORTED_VERSION:
            self.close()
            self._client = self._new_client(MQTTProtocolVersion.MQTTv311)
            reason = self._handshake(batch)
        if reason is None:
            raise SendFailed("The broker closed the connection. Check the port and TLS settings.")
        if reason.is_failure:
            raise SendFailed(f"The broker refused the connection: {reason}.")

    def publish(self, batch: Batch) -> None:
        if batch.must_be_stored and self._client.protocol != MQTTProtocolVersion.MQTTv5:
            raise SendFailed("A broker without MQTT 5 cannot report that it discards a message.")
        topic = self._destination.topic
        window = getattr(self._limits, "ReceiveMaximum", _DEFAULT_WINDOW)
        max_bytes = getattr(self._limits, "MaximumPacketSize", 1 << 28)
        max_bytes -= len(topic.encode()) + _PACKET_OVERHEAD_BYTES
        self._client.user_data_set(batch)
        for key, body, _ in batch.unanswered():
            if len(body) > max_bytes:
                reason = "The event is larger than the broker's maximum packet size."
                batch.results[key] = SendFailed(reason, is_rejection=True)
                continue
            while len(self._pending) >= window:
                self._poll(batch)
            self._pending[self._client.publish(topic, body, qos=1).mid] = key
        while self._pending:
            self._poll(batch)

    def close(self) -> None:
        self._client.disconnect()
        if (sock := self._client.socket()) is not None:
            sock.close()

    def _new_client(self, version: MQTTProtocolVersion) -> Client:
        address = self._address
        client = _Client(
            CallbackAPIVersion.VERSION2,
            client_id=f"objstore{secrets.token_hex(7)}",
            protocol=version,
            transport="websockets" if address.scheme in WEBSOCKET_SCHEMES else "tcp",
            reconnect_on_failure=False,
        )
        client.max_inflight_messages = 0  # `publish` applies the broker's limit
        client.ws_set_options(f"/{address.path}")
        if address.username:
            client.username_pw_set(address.username, address.password or None)
        if address.uses_tls:
            client.tls_set_context(tls.client_context(self._destination))
        client.on_connect = self._on_connect
        client.on_publish = self._on_publish
        client.on_disconnect = self._on_disconnect
        return client

    def _handshake(self, batch: Batch) -> ReasonCode | None:
        """The broker's answer, or None if it closed the connection without one."""
        self._connect_reason = None
        self._client.connect_timeout = batch.remaining_s()
        self._client.connect(*self._address.servers[0], keepalive=_KEEPALIVE_S)
        while self._connect_reason is None and self._client.socket() is not None:
            self._poll(batch)
        return self._connect_reason

    def _poll(self, batch: Batch) -> None:
        """Not `Client.loop`, whose `select` fails in a process with over 1024 open files."""
        stream: Any = self._client.socket()
        if stream is None:
            raise SendFailed(f"The broker closed the connection{self._closed_because}.")
        sock = getattr(stream, "_socket", stream)  # inside a WebSocket
        # Nagle's algorithm, here and in Mosquitto, would stall the end of each batch for 40 ms.
        linux.tune_tcp(sock, socket.TCP_NODELAY, True)
        linux.tune_tcp(sock, socket.TCP_QUICKACK, True)
        timeout_ms = batch.remaining_s() * 1000
        if not (self._address.uses_tls and sock.pending()):
            poller = select.poll()
            poller.register(
                sock, select.POLLIN | (select.POLLOUT if self._client.want_write() else 0)
            )
            poller.poll(timeout_ms)
        self._client.loop_read()
        self._client.loop_write()

    def _on_connect(
        self, client: Client, batch: Any, flags: Any, reason: ReasonCode, properties: Any
    ) -> None:
        self._connect_reason, self._limits = reason, properties

    def _on_publish(
        self, client: Client, batch: Batch, mid: int, reason: ReasonCode, properties: Any
    ) -> None:
        error = None
        if reason.is_failure:
            is_final = reason.value in (_PACKET_TOO_LARGE, _INVALID_PAYLOAD)
            error = SendFailed(f"The broker refused the event: {reason}.", is_rejection=is_final)
        elif batch.must_be_stored and reason.value == _NO_SUBSCRIBERS:
            error = SendFailed("The topic has no subscriber. Subscribe with a persistent session.")
        batch.results[self._pending.pop(mid)] = error

    def _on_disconnect(
        self, client: Client, batch: Any, flags: Any, reason: ReasonCode, properties: Any
    ) -> None:
        self._closed_because = f": {reason}" if flags.is_disconnect_packet_from_server else ""
        if batch is not None and reason.value == _PACKET_TOO_LARGE:
            batch.reject_oversized(f"The broker refused the event: {reason}.")
