"""Sending one message to a webhook, a Redis stream or a Celery task."""

from __future__ import annotations

import hmac
import ssl
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote, urlsplit

import orjson
import urllib3
from celery import Celery
from kombu import Connection
from kombu.exceptions import KombuError
from redis.exceptions import RedisError

from core import clock
from core.settings.redis_url import RedisAddress

TIMEOUT_S = 5.0
_MAX_RESPONSE_BYTES = 64 << 10

Send = Callable[[dict[str, Any]], None]


@dataclass(frozen=True, kw_only=True)
class Destination:
    """`secret` is for webhooks, `stream` for Redis, and `task` and `queue` are for Celery."""

    url: str = field(repr=False)
    secret: str = field(default="", repr=False)
    stream: str = "objstore:events"
    task: str = ""
    queue: str = "celery"


class SendFailed(Exception):
    """`status` is the webhook's HTTP status, if it answered."""

    def __init__(self, reason: str, status: int | None = None) -> None:
        super().__init__(reason)
        # The target would fail other events too.
        self.is_outage = status in (None, 408, 429, 502, 503, 504)
        self.is_rejection = not self.is_outage and status is not None and status < 500


@contextmanager
def _webhook(destination: Destination) -> Iterator[Send]:
    url = urllib3.util.parse_url(destination.url)
    common = urllib3.make_headers(user_agent="objstore", basic_auth=url.auth and unquote(url.auth))

    def send(message: dict[str, Any]) -> None:
        body, now = orjson.dumps(message), str(int(clock.timestamp()))
        digest = hmac.digest(destination.secret.encode(), f"{now}.".encode() + body, "sha256")
        headers = common | {
            "Content-Type": "application/json",
            "X-Objstore-Timestamp": now,
            "X-Objstore-Signature": f"sha256={digest.hex()}",
        }
        try:
            response = pool.request(
                "POST",
                destination.url,
                body=body,
                headers=headers,
                redirect=False,
                preload_content=False,
            )
            response.read(_MAX_RESPONSE_BYTES)
            response.close()
        except urllib3.exceptions.HTTPError as error:
            raise SendFailed(str(error)) from error
        if not 200 <= response.status < 300:
            raise SendFailed(f"The webhook answered {response.status}.", response.status)

    with urllib3.PoolManager(retries=False, timeout=urllib3.Timeout(total=TIMEOUT_S)) as pool:
        yield send


@contextmanager
def _redis(destination: Destination) -> Iterator[Send]:
    def send(message: dict[str, Any]) -> None:
        try:
            client.xadd(destination.stream, {"event": orjson.dumps(message)})
        except (RedisError, OSError) as error:
            raise SendFailed(str(error)) from error

    with RedisAddress.parse(destination.url).client(timeout_s=TIMEOUT_S) as client:
        yield send


@contextmanager
def _celery(destination: Destination) -> Iterator[Send]:
    def send(message: dict[str, Any]) -> None:
        try:
            app.send_task(
                destination.task,
                (message,),
                queue=destination.queue,
                connection=broker,
                retry=False,
                ignore_result=True,
                add_to_parent=False,
            )
        except failures as error:
            raise SendFailed(str(error)) from error

    # An application of its own: the store's has another broker and a key prefix.
    app = Celery(set_as_current=False, fixups=[])
    with _broker(destination.url) as broker:
        failures: tuple[Any, ...] = (
            KombuError,
            OSError,
            *broker.connection_errors,
            *broker.channel_errors,
        )
        yield send


def _broker(url: str) -> Connection:
    options: dict[str, Any] = {"max_retries": 0}
    tls: Any = None
    if url.startswith("amqp"):
        options |= {"confirm_publish": True, "read_timeout": TIMEOUT_S, "write_timeout": TIMEOUT_S}
        if url.startswith("amqps"):
            tls = {"cert_reqs": ssl.CERT_REQUIRED, "server_hostname": urlsplit(url).hostname}
    else:
        address = RedisAddress.parse(url)
        options |= {"socket_timeout": TIMEOUT_S, "socket_connect_timeout": TIMEOUT_S}
        url, tls = address.broker_url, dict(address.tls)
    return Connection(url, ssl=tls, connect_timeout=TIMEOUT_S, transport_options=options)


SENDERS: dict[str, Callable[[Destination], AbstractContextManager[Send]]] = {
    "webhook": _webhook,
    "redis": _redis,
    "celery": _celery,
}
