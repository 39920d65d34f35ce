"""The options of broker targets. Flags, REST fields and form fields derive from this table."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any

from buckets.configuration.notifications import BROKER_KINDS

MAX_FILE_LENGTH = 512 << 10


@dataclass(frozen=True)
class Option:
    """A file option holds the file's content, so that no server opens a path that a user named."""

    label: str
    help: str
    kinds: tuple[str, ...] = BROKER_KINDS
    choices: tuple[str, ...] = ()
    is_flag: bool = False
    is_file: bool = False
    is_secret: bool = False
    is_required: bool = False
    needs_tls: bool = False

    @property
    def max_length(self) -> int:
        return MAX_FILE_LENGTH if self.is_file else 4096


def _option(label: str, help: str, *kinds: str, **traits: Any) -> Any:
    option = Option(label, help, kinds or BROKER_KINDS, **traits)
    default = False if option.is_flag else ""
    return field(default=default, repr=not option.is_secret, metadata={"option": option})


@dataclass(frozen=True, kw_only=True)
class BrokerOptions:
    """Every option is empty or false by default."""

    topic: str = _option("Topic", "The topic to publish to.", "kafka", "mqtt", is_required=True)
    compression: str = _option(
        "Compression",
        "The codec that compresses batches.",
        "kafka",
        choices=("gzip", "snappy", "lz4", "zstd"),
    )
    subject: str = _option("Subject", "The subject to publish to.", "nats", is_required=True)
    jetstream: bool = _option(
        "Use JetStream",
        "Wait until a JetStream stream has stored each event.",
        "nats",
        is_flag=True,
    )
    exchange: str = _option("Exchange", "The exchange to publish to.", "amqp")
    routing_key: str = _option(
        "Routing key", "The routing key. Without an exchange, it is the name of a queue.", "amqp"
    )
    exchange_type: str = _option(
        "Exchange type", "Create a missing exchange with this type, such as fanout.", "amqp"
    )
    exchange_transient: bool = _option(
        "Transient exchange", "Create the exchange as not durable.", "amqp", is_flag=True
    )
    exchange_auto_delete: bool = _option(
        "Auto-delete exchange", "Create the exchange with auto-delete.", "amqp", is_flag=True
    )
    username: str = _option("User name", "The user to log in as, unless the URL has one.")
    password: str = _option("Password", "The user's password.", is_secret=True)
    sasl_mechanism: str = _option(
        "SASL mechanism",
        "How the user logs in; default plain.",
        "kafka",
        choices=("plain", "scram-sha-256", "scram-sha-512"),
    )
    credentials: str = _option(
        "Credentials", "A user's .creds file or NKey seed.", "nats", is_file=True, is_secret=True
    )
    ca_cert: str = _option(
        "CA certificates",
        "The only authorities to trust, in PEM format.",
        is_file=True,
        needs_tls=True,
    )
    client_cert: str = _option(
        "Client certificate",
        "The certificate for mutual TLS, in PEM format.",
        is_file=True,
        needs_tls=True,
    )
    client_key: str = _option(
        "Client key",
        "The client certificate's unencrypted key, in PEM format.",
        is_file=True,
        is_secret=True,
        needs_tls=True,
    )
    tls_skip_verify: bool = _option(
        "Skip certificate verification",
        "Accept any certificate, which lets others impersonate the broker.",
        is_flag=True,
        needs_tls=True,
    )
    tls_handshake_first: bool = _option(
        "TLS handshake first",
        "Start TLS before the server's greeting.",
        "nats",
        is_flag=True,
        needs_tls=True,
    )


OPTIONS: dict[str, Option] = {one.name: one.metadata["option"] for one in fields(BrokerOptions)}


def options_of(kind: str) -> dict[str, Option]:
    """The options that a kind of target takes, by name."""
    return {name: option for name, option in OPTIONS.items() if kind in option.kinds}
