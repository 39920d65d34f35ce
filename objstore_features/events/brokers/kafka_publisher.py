"""Kafka: an event is delivered when all in-sync replicas have it."""

from __future__ import annotations

import ssl
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Producer

from objstore_core.base.outbound import policy
from objstore_features.events.brokers.address import Address
from objstore_features.events.brokers.publisher import Batch, Message
from objstore_features.events.senders import Destination, SendFailed

_REJECTIONS = (
    KafkaError.MSG_SIZE_TOO_LARGE,
    KafkaError.RECORD_LIST_TOO_LARGE,
    KafkaError.INVALID_RECORD,
)
_POLL_S = 0.1


class KafkaPublisher:
    """librdkafka connects, and follows the partitions' leaders, on threads of its own."""

    def __init__(self, address: Address, destination: Destination) -> None:
        self._address, self._destination = address, destination
        self._producer: Producer | None = None
        self._connection_error: KafkaError | None = None

    def connect(self, batch: Batch) -> None:
        settings: dict[str, Any] = {
            "bootstrap.servers": str(self._address),
            "client.id": "objstore",
            "acks": "all",
            # MinIO's partitioner, so that a key stays in its partition after a migration.
            "partitioner": "fnv1a_random",
            "compression.type": self._destination.compression or "none",
            "socket.nagle.disable": True,
            "reconnect.backoff.max.ms": 1000,
            # Report a missing topic as such, before the batch times out.
            "topic.metadata.propagation.max.ms": int(batch.timeout_s * 1000 / 3),
            "enable.metrics.push": False,
            "log_level": 0,
            "error_cb": self._on_error,
        }
        self._producer = Producer(settings | _security(self._address, self._destination))

    def publish(self, batch: Batch) -> None:
        self._connection_error = None
        messages = batch.unanswered()
        self._produce(batch, messages)
        # Kafka refuses a whole record batch for its size or for one record, so try each alone.
        for message in messages:
            if len(messages) > 1 and (error := batch.results[message.key]) and error.is_rejection:
                del batch.results[message.key]
        for message in batch.unanswered():
            self._produce(batch, [message])

    def close(self) -> None:
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.purge(blocking=False)
            producer.close()

    def _produce(self, batch: Batch, messages: list[Message]) -> None:
        assert self._producer is not None
        for key, body, _ in messages:
            report = partial(_on_delivery, batch, key)
            try:
                self._producer.produce(self._destination.topic, body, key, on_delivery=report)
            except KafkaException as refusal:  # such as for the client's own size limit
                report(refusal.args[0], None)
        try:
            while self._producer.flush(min(_POLL_S, batch.remaining_s())):
                error = self._connection_error
                if error is not None and error.code() == KafkaError._AUTHENTICATION:
                    raise SendFailed(error.str())
        except TimeoutError:
            if self._connection_error is None:
                raise
            raise SendFailed(self._connection_error.str()) from None

    def _on_error(self, error: KafkaError) -> None:
        # That all brokers are down says less than the error before it.
        if self._connection_error is None or error.code() != KafkaError._ALL_BROKERS_DOWN:
            self._connection_error = error


def _on_delivery(batch: Batch, key: str, error: KafkaError | None, message: object) -> None:
    if error is None:
        batch.results[key] = None
    elif error.code() not in (KafkaError._PURGE_QUEUE, KafkaError._PURGE_INFLIGHT):
        batch.results[key] = SendFailed(error.str(), is_rejection=error.code() in _REJECTIONS)


def _security(address: Address, destination: Destination) -> dict[str, str]:
    transport = "ssl" if address.uses_tls else "plaintext"
    settings = {"security.protocol": transport}
    if address.username:
        settings = {
            "security.protocol": f"sasl_{transport}",
            "sasl.mechanism": (destination.sasl_mechanism or "plain").upper(),
            "sasl.username": address.username,
            "sasl.password": address.password,
        }
    if destination.tls_skip_verify:
        settings["enable.ssl.certificate.verification"] = "false"
        settings["ssl.endpoint.identification.algorithm"] = "none"
    elif address.uses_tls and (authorities := destination.ca_cert or _default_authorities()):
        settings["ssl.ca.pem"] = authorities
    if destination.client_cert:
        settings["ssl.certificate.pem"] = destination.client_cert
        settings["ssl.key.pem"] = destination.client_key
    return settings


def _default_authorities() -> str:
    """librdkafka brings its own OpenSSL, which does not know where Python's finds them."""
    files = [ssl.get_default_verify_paths().cafile, *map(str, policy.authority_files())]
    return "\n".join(Path(file).read_text(errors="replace") for file in files if file)
