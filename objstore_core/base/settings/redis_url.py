"""`REDIS_URL`, parsed once for both redis-py and Celery's transport library, kombu.

The two libraries read the same URL differently: kombu has its own spelling for Unix sockets, fails
on most query options and does not verify certificates by default. Neither sees the original text.
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import quote, urlsplit

from objstore_core.base.errors import ConfigurationError

# Django's settings parse the URL in every command, and few commands need the library.
if TYPE_CHECKING:
    import redis
    import redis.asyncio

_TRANSPORT_OPTIONS = {
    "client_name",
    "health_check_interval",
    "retry_on_timeout",
    "socket_connect_timeout",
    "socket_keepalive",
    "socket_timeout",
}
# kombu chooses its own protocol version and needs several connections of its own.
_CLIENT_ONLY_OPTIONS = {"max_connections", "protocol"}
_TLS_OPTIONS = {
    "ssl_ca_certs",
    "ssl_ca_data",
    "ssl_ca_path",
    "ssl_cert_reqs",
    "ssl_certfile",
    "ssl_check_hostname",
    "ssl_ciphers",
    "ssl_exclude_verify_flags",
    "ssl_include_verify_flags",
    "ssl_keyfile",
    "ssl_min_version",
    "ssl_password",
}
_SENTINEL_URL = re.compile(r"redis\+sentinel://([^/]*@)?([^/@,]+(?:,[^/@,]+)*)/([\w.-]+)([/?].*)?")
_PLAIN_SOCKET_URL = re.compile(r"unix://(/[\w./-]+)(?:\?db=([0-9]+))?")
_VERIFY_MODES = {
    "none": ssl.CERT_NONE,
    "optional": ssl.CERT_OPTIONAL,
    "required": ssl.CERT_REQUIRED,
}


@dataclass(frozen=True, kw_only=True)
class RedisAddress:
    """A Redis server and how to connect to it. `tls` is empty for a plain connection."""

    host: str
    port: int
    socket_path: str | None
    db: int
    username: str | None
    password: str | None = field(repr=False)
    tls: Mapping[str, Any] = field(repr=False)
    options: Mapping[str, Any]
    # With Sentinel: where to ask, and the name of the monitored primary.
    sentinels: tuple[tuple[str, int], ...] = ()
    service: str = ""

    @classmethod
    def parse(cls, url: str) -> RedisAddress:
        """Read a URL in redis-py's syntax. A `ConfigurationError` never quotes the password."""
        if url.startswith("redis+sentinel:"):
            return cls._parse_sentinel(url)
        scheme = _validated_scheme(url)
        try:
            values = _url_values(url)
        except ValueError as error:
            raise ConfigurationError(f"REDIS_URL: {error}") from None
        values.pop("connection_class", None)
        address = cls(
            host=values.pop("host", "localhost"),
            port=values.pop("port", 6379),
            socket_path=values.pop("path", None),
            db=values.pop("db", 0),
            username=values.pop("username", None),
            password=values.pop("password", None),
            tls=_with_verification(_take(values, _TLS_OPTIONS)) if scheme == "rediss" else {},
            options=_take(values, _TRANSPORT_OPTIONS | _CLIENT_ONLY_OPTIONS),
        )
        if values:
            name = min(values)
            reason = "needs rediss://" if name in _TLS_OPTIONS else "is not supported"
            raise ConfigurationError(f"REDIS_URL: the option {name!r} {reason}")
        for name in ("socket_timeout", "socket_connect_timeout"):
            if not 0 < address.options.get(name, 1) <= 86400:
                raise ConfigurationError(f"REDIS_URL: {name} must be above 0 and at most 86400")
        return address

    @classmethod
    def _parse_sentinel(cls, url: str) -> RedisAddress:
        match = _SENTINEL_URL.fullmatch(url)
        if match is None:
            raise ConfigurationError(
                "REDIS_URL: expected redis+sentinel://:PASSWORD@HOST:PORT,HOST:PORT/NAME/DB"
            )
        login, hosts, service, rest = match.groups("")
        places = [
            host if re.search(r":\d+$", host) else f"{host}:26379" for host in hosts.split(",")
        ]
        each = [cls.parse(f"redis://{login}{place}{rest}") for place in places]
        return replace(
            each[0], sentinels=tuple((one.host, one.port) for one in each), service=service
        )

    def client(self, *, timeout_s: float) -> redis.Redis:
        """A blocking client. `timeout_s` applies where the URL sets no time-out."""
        import redis  # noqa: PLC0415

        if self.sentinels:
            return cast("redis.Redis", self._primary(redis.Sentinel, timeout_s))
        return redis.Redis(**self._client_arguments(timeout_s))

    def async_client(self, *, timeout_s: float) -> redis.asyncio.Redis:
        """An asyncio client. `timeout_s` applies where the URL sets no time-out."""
        import redis.asyncio  # noqa: PLC0415

        if self.sentinels:
            return cast("redis.asyncio.Redis", self._primary(redis.asyncio.Sentinel, timeout_s))
        return redis.asyncio.Redis(**self._client_arguments(timeout_s))

    @property
    def broker_url(self) -> str:
        """Celery's `broker_url`; use it with `transport_options`, and `tls` as `broker_use_ssl`."""
        login = ""
        if self.username or self.password:
            login = f"{quote(self.username or '', safe='')}:{quote(self.password or '', safe='')}@"
        if self.socket_path:
            return f"redis+socket://{login}{quote(self.socket_path)}?virtual_host={self.db}"
        if self.sentinels:
            return ";".join(
                f"sentinel://{login}{_bracketed(host)}:{port}/{self.db}"
                for host, port in self.sentinels
            )
        host = _bracketed(self.host)
        return f"{'rediss' if self.tls else 'redis'}://{login}{host}:{self.port}/{self.db}"

    @property
    def transport_options(self) -> dict[str, Any]:
        """The URL's part of Celery's `broker_transport_options`."""
        given = {name: value for name, value in self.options.items() if name in _TRANSPORT_OPTIONS}
        if self.sentinels:
            given |= {"master_name": self.service, "sentinel_kwargs": self._sentinel_arguments}
        return given

    @property
    def _sentinel_arguments(self) -> dict[str, Any]:
        """A sentinel that is cut off must leave time to ask the next."""
        login = {"username": self.username, "password": self.password}
        return {**login, "socket_timeout": 0.5, "socket_connect_timeout": 0.5, "retry": None}

    def _primary(self, sentinel: Any, timeout_s: float) -> object:
        arguments = self._client_arguments(timeout_s)
        _take(arguments, {"host", "port", "unix_socket_path", "ssl"})
        manager = sentinel(self.sentinels, sentinel_kwargs=self._sentinel_arguments, **arguments)
        return manager.master_for(self.service)

    def _client_arguments(self, timeout_s: float) -> dict[str, Any]:
        return {
            "host": self.host,
            "port": self.port,
            "unix_socket_path": self.socket_path,
            "db": self.db,
            "username": self.username,
            "password": self.password,
            "socket_timeout": timeout_s,
            "socket_connect_timeout": timeout_s,
            # Callers are health checks: they want the first answer, not retries with back-off.
            "retry": None,
            "ssl": bool(self.tls),
            **self.tls,
            **self.options,
        }


def _url_values(url: str) -> dict[str, Any]:
    """What redis-py reads from a URL. That of the embedded server is read without the library."""
    if plain := _PLAIN_SOCKET_URL.fullmatch(url):
        return {"path": plain[1], "db": int(plain[2] or 0)}
    from redis.connection import parse_url  # noqa: PLC0415

    return dict(parse_url(url))  # type: ignore[no-untyped-call]


def _validated_scheme(url: str) -> str:
    """The URL's scheme, after refusing what redis-py would misread or quote in its message."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        raise ConfigurationError(
            "REDIS_URL: invalid host or port; percent-encode / ? # [ ] in a password"
        ) from None
    if parts.scheme not in ("redis", "rediss", "unix"):
        raise ConfigurationError(
            "REDIS_URL must be one of redis://HOST, rediss://HOST, unix:///PATH,"
            " redis+sentinel://HOSTS/NAME"
        )
    if parts.scheme == "unix":
        if parts.hostname or not parts.path:
            raise ConfigurationError("REDIS_URL: write a socket as unix:///ABSOLUTE/PATH")
    elif not re.fullmatch(r"/?[0-9]*/?", parts.path):
        raise ConfigurationError("REDIS_URL: the path must be a database number, such as /0")
    return parts.scheme


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _take(values: dict[str, Any], names: set[str]) -> dict[str, Any]:
    return {name: values.pop(name) for name in names & values.keys()}


def _with_verification(options: dict[str, Any]) -> dict[str, Any]:
    """Verify the certificate and its host name unless the URL turns that off."""
    mode = _VERIFY_MODES.get(options.get("ssl_cert_reqs", "required").lower().removeprefix("cert_"))
    if mode is None:
        raise ConfigurationError("REDIS_URL: ssl_cert_reqs must be required, optional or none")
    check_hostname = mode != ssl.CERT_NONE and options.get("ssl_check_hostname", True)
    excluded = list(options.get("ssl_exclude_verify_flags", ()))
    if ssl.VERIFY_X509_STRICT not in options.get("ssl_include_verify_flags", ()):
        excluded.append(ssl.VERIFY_X509_STRICT)  # see outbound/verification.py
    return {
        **options,
        "ssl_cert_reqs": mode,
        "ssl_check_hostname": check_hostname,
        "ssl_exclude_verify_flags": excluded,
    }
