"""Checking a broker target's settings, without contacting the broker."""

from __future__ import annotations

import re
from collections.abc import Iterator

from objstore_core.base.errors import InvalidArgument
from objstore_features.events.brokers import nats_credentials, tls
from objstore_features.events.brokers.address import TLS_SCHEMES, Address, parse
from objstore_features.events.brokers.options import options_of
from objstore_features.events.senders import Destination

# An option's name, and the rest of a sentence that starts with it.
Problems = Iterator[tuple[str, str]]

_KAFKA_TOPIC = re.compile(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}")
_MAX_AMQP_NAME_BYTES = 255


def checked_address(kind: str, destination: Destination) -> str:
    """The servers, for display. Raises `InvalidArgument` for settings that cannot work."""
    address = parse(kind, destination)
    for name, problem in _problems(kind, address, destination):
        raise InvalidArgument(f"The option {name} {problem}.", field=name)
    tls.check(destination)
    if destination.credentials:
        nats_credentials.parse(destination.credentials)
    return str(address)


def _problems(kind: str, address: Address, destination: Destination) -> Problems:
    for name in ("secret", "stream", "task", "queue", *(() if kind == "nats" else ("token",))):
        if getattr(destination, name) != getattr(Destination, name):
            yield name, f"does not apply to {kind} targets"
    for name, option in options_of(kind).items():
        value = getattr(destination, name)
        if option.is_required and not value:
            yield name, f"is required for {kind} targets"
        if value and option.needs_tls and not address.uses_tls:
            yield name, f"needs a URL that starts with {TLS_SCHEMES[kind]}://"
        if value and option.choices and value not in option.choices:
            yield name, f"must be one of {', '.join(option.choices)}"
        if len(str(value)) > option.max_length:
            yield name, f"has at most {option.max_length} characters"
        if not (option.is_file or str(value).isprintable()):
            yield name, "must not contain control characters"
    if address.password and not address.username:
        yield "username", "is required with a password"
    if address.username and not address.password and kind != "mqtt":
        yield "password", "is required with a user name"
    yield from _OF_KIND[kind](address, destination)


def _kafka(address: Address, destination: Destination) -> Problems:
    if not _KAFKA_TOPIC.fullmatch(destination.topic):
        yield "topic", "takes up to 249 letters, digits, dots, underscores and hyphens"
    if destination.sasl_mechanism and not address.username:
        yield "sasl_mechanism", "needs a user name and a password"


def _amqp(address: Address, destination: Destination) -> Problems:
    if not (destination.exchange or destination.routing_key):
        yield "exchange", "or routing_key is required for amqp targets"
    for name in ("exchange", "routing_key", "exchange_type"):
        if len(getattr(destination, name).encode()) > _MAX_AMQP_NAME_BYTES:
            yield name, f"has at most {_MAX_AMQP_NAME_BYTES} bytes"
    if destination.exchange_type and not destination.exchange:
        yield "exchange_type", "needs an exchange"
    for name in ("exchange_transient", "exchange_auto_delete"):
        if getattr(destination, name) and not destination.exchange_type:
            yield name, "needs an exchange_type"


def _nats(address: Address, destination: Destination) -> Problems:
    if " " in destination.subject or {"", "*", ">"} & set(destination.subject.split(".")):
        yield "subject", "takes names joined by dots, without spaces or wildcards"
    if not destination.token.isprintable():
        yield "token", "must not contain control characters"
    for name in ("token", "credentials"):
        if address.username and getattr(destination, name):
            yield name, "cannot be combined with a user name"


def _mqtt(address: Address, destination: Destination) -> Problems:
    if "+" in destination.topic or "#" in destination.topic:
        yield "topic", "must not contain the wildcards + and #"


_OF_KIND = {"kafka": _kafka, "amqp": _amqp, "nats": _nats, "mqtt": _mqtt}
