"""Parsing a broker's URL. Errors never quote it, because it may hold a password."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote

from objstore_core.base.errors import InvalidArgument
from objstore_features.events.senders import Destination

_DEFAULT_PORTS = {
    "kafka": {"kafka": 9092, "kafkas": 9093},
    "amqp": {"amqp": 5672, "amqps": 5671},
    "nats": {"nats": 4222, "tls": 4222},
    "mqtt": {"mqtt": 1883, "mqtts": 8883, "ws": 80, "wss": 443},
}
TLS_SCHEMES = {"kafka": "kafkas", "amqp": "amqps", "nats": "tls", "mqtt": "mqtts"}
WEBSOCKET_SCHEMES = ("ws", "wss")
_SERVER = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]{1,253}))(?::(\d{1,5}))?", re.ASCII)


class Server(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Address:
    """Where to connect, and as whom. `path` has no leading slash, and is still URL-encoded."""

    scheme: str
    servers: tuple[Server, ...]
    path: str = field(repr=False)
    username: str = field(repr=False)
    password: str = field(repr=False)

    def __str__(self) -> str:
        return ",".join(map(str, self.servers))

    @property
    def uses_tls(self) -> bool:
        return self.scheme in (*TLS_SCHEMES.values(), "wss")


def parse(kind: str, destination: Destination) -> Address:
    """Combine the URL with the user and password options, or raise `InvalidArgument`."""
    ports = _DEFAULT_PORTS[kind]
    scheme, _, rest = destination.url.partition("://")
    if scheme not in ports:
        raise _invalid(f"The URL must start with {'://, '.join(ports)}://.")
    authority, _, path = rest.partition("/")
    if "@" in path or " " in rest or not unquote(rest).isprintable():
        raise _invalid("The URL is malformed. Percent-encode special characters in its password.")
    login, _, hosts = authority.rpartition("@")
    servers = tuple(_server(host, ports[scheme]) for host in hosts.split(","))
    if len(servers) > 1 and kind not in ("kafka", "nats"):
        raise _invalid("Only the URL of Kafka or NATS can list several servers.")
    if scheme not in WEBSOCKET_SCHEMES:
        if "?" in path:
            raise _invalid("The URL takes no query.")
        if path and kind != "amqp":
            raise _invalid("The URL takes no path. The topic or subject is a separate option.")
    username, _, password = map(unquote, login.partition(":"))
    if (username and destination.username) or (password and destination.password):
        raise _invalid("Give the user and the password either in the URL or as options, not both.")
    return Address(
        scheme, servers, path, username or destination.username, password or destination.password
    )


def _server(text: str, default_port: int) -> Server:
    match = _SERVER.fullmatch(text)
    if match is None or not 0 < (port := int(match[3] or default_port)) < 65536:
        raise _invalid("The URL has no valid host.")
    return Server(match[1] or match[2], port)


def _invalid(message: str) -> InvalidArgument:
    return InvalidArgument(message, field="url")
