"""Sending one message to a webhook, a Redis stream or a Celery task, within a deadline."""

from __future__ import annotations

import hmac
import re
import ssl
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from importlib import import_module
from typing import Any
from urllib.parse import unquote, urlsplit

import orjson
import urllib3
from redis.exceptions import RedisError
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError, ProxyError, SSLError

from objstore_core.base import clock
from objstore_core.base.io import deadline
from objstore_core.base.outbound import for_urllib3, policy
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_features.events.brokers.options import BrokerOptions

# For the whole exchange of one message, connecting included.
TIMEOUT_S = 5.0
_MAX_CONNECTIONS = 8
_NO_ROUTE = 312
_MAX_RESPONSE_BYTES = 64 << 10
_UNREACHABLE = (ConnectTimeoutError, NewConnectionError, ProxyError, SSLError)

Send = Callable[[dict[str, Any]], None]


@dataclass(frozen=True, kw_only=True)
class Destination(BrokerOptions):
    """`secret` and `token` are for webhooks, `stream` for Redis, `task` and `queue` for Celery.

    NATS takes a `token` too.
    """

    url: str = field(repr=False)
    secret: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    stream: str = "objstore:events"
    task: str = ""
    queue: str = "celery"


class SendFailed(Exception):
    """`status` is the webhook's HTTP status, if it answered.

    In an outage the target would fail every event. Any other failure may be this event's own.
    """

    def __init__(
        self,
        reason: str,
        status: int | None = None,
        *,
        is_outage: bool = False,
        is_rejection: bool = False,
    ) -> None:
        super().__init__(reason)
        self.is_outage = is_outage
        self.is_rejection = is_rejection or (
            status is not None and status < 500 and status not in (408, 429)
        )


def exceeded_amqp_limit(error: BaseException) -> int | None:
    """RabbitMQ's max_message_size in bytes, if that is why it closed the channel."""
    found = re.search(r"message size \d+ is larger than (?:configured )?max size (\d+)", str(error))
    return int(found[1]) if found else None


def _bounded(name: str, send: Send, *, is_outage: bool) -> Send:
    """`is_outage` says what it means when the deadline passes."""

    def send_in_time(message: dict[str, Any]) -> None:
        try:
            deadline.call(name, lambda: send(message), timeout_s=TIMEOUT_S)
        except deadline.Expired as error:
            raise SendFailed(f"The {error}.", is_outage=is_outage) from error

    return send_in_time


@contextmanager
def _webhook(name: str, destination: Destination) -> Iterator[Send]:
    url = urllib3.util.parse_url(destination.url)
    common = urllib3.make_headers(user_agent="objstore", basic_auth=url.auth and unquote(url.auth))
    if token := destination.token:
        # As in MinIO, a token of two words brings its own scheme.
        common["authorization"] = token if " " in token else f"Bearer {token}"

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
                url._replace(auth=None).url,  # a proxy would log the password
                body=body,
                headers=headers,
                redirect=False,
                preload_content=False,
            )
            response.read(_MAX_RESPONSE_BYTES)
            response.close()
        except urllib3.exceptions.HTTPError as error:
            raise SendFailed(str(error), is_outage=isinstance(error, _UNREACHABLE)) from error
        if response.status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED:
            raise SendFailed("The proxy answered 407. Check its credentials.", is_outage=True)
        if not 200 <= response.status < 300:
            raise SendFailed(f"The webhook answered {response.status}.", response.status)

    try:
        pool = for_urllib3.pool_for(url.url, deadline_s=TIMEOUT_S, connections=_MAX_CONNECTIONS)
    except policy.BadSetting as error:
        raise SendFailed(str(error), is_outage=True) from error
    with pool:
        yield _bounded(name, send, is_outage=False)


@contextmanager
def _redis(name: str, destination: Destination) -> Iterator[Send]:
    def send(message: dict[str, Any]) -> None:
        try:
            client.xadd(destination.stream, {"event": orjson.dumps(message)})
        except (RedisError, OSError) as error:
            raise SendFailed(str(error), is_outage=True) from error

    with RedisAddress.parse(destination.url).client(timeout_s=TIMEOUT_S) as client:
        yield _bounded(name, send, is_outage=True)


@contextmanager
def _celery(name: str, destination: Destination) -> Iterator[Send]:
    def send(message: dict[str, Any]) -> None:
        try:
            app.send_task(
                destination.task,
                (message,),
                queue=destination.queue,
                # The queue is the user's. Declaring it with other arguments would be refused.
                declare=[],
                # The broker returns a message that reaches no queue, and that raises here.
                mandatory=True,
                connection=broker,
                retry=False,
                ignore_result=True,
                add_to_parent=False,
            )
        except failures as error:
            reason = str(error) or type(error).__name__
            if getattr(error, "reply_code", None) == _NO_ROUTE:
                reason = f"The broker has no queue {destination.queue}. Start its consumer first."
            is_too_large = exceeded_amqp_limit(error) is not None
            raise SendFailed(
                reason, is_outage=not is_too_large, is_rejection=is_too_large
            ) from error

    # An application of its own: the store's has another broker and a key prefix.
    # Imported here, because gateways and commands load this module and need no Celery.
    app = import_module("celery").Celery(set_as_current=False, fixups=[])
    broker = _broker(destination.url)
    failures: tuple[Any, ...] = (
        import_module("kombu.exceptions").KombuError,
        import_module("amqp.exceptions").MessageNacked,
        OSError,
        *broker.connection_errors,
        *broker.channel_errors,
    )
    try:
        yield _bounded(name, send, is_outage=True)
    finally:
        # AMQP closes with a handshake.
        with suppress(*failures):
            deadline.call(name, broker.release, timeout_s=TIMEOUT_S)


def _broker(url: str) -> Any:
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
    return import_module("kombu").Connection(
        url, ssl=tls, connect_timeout=TIMEOUT_S, transport_options=options
    )


SENDERS: dict[str, Callable[[str, Destination], AbstractContextManager[Send]]] = {
    "webhook": _webhook,
    "redis": _redis,
    "celery": _celery,
}
