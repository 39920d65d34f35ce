"""Where this home's gateway and console listen, for commands that were not given their flags."""

from __future__ import annotations

import errno
import json
import socket
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from objstore_core.base.config import Config, Sftp
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import damaged_files
from objstore_core.base.io.files import replace_durably
from objstore_site.running import reachable


@dataclass(frozen=True)
class Listener:
    """`cert_file` is empty without TLS. `s3_url` and `region` are the configured ones."""

    host: str
    port: int
    cert_file: str
    s3_url: str = ""
    region: str = ""

    @property
    def url(self) -> str:
        """The URL for clients on this host."""
        return f"{'https' if self.cert_file else 'http'}://{reachable(self.host)}:{self.port}"


def record(config: Config, role: str) -> None:
    """Note the address of a starting server, if the home is writable."""
    if role not in ("gateway", "console", "sftp"):
        return
    settings = config.s3 if role == "gateway" else config.console
    listener = Listener(
        settings.host or "127.0.0.1",
        settings.port,
        str(config.tls.cert_file or ""),
        config.s3.url,
        config.s3.region,
    )
    if role == "sftp":
        sftp = config.sftp
        listener = Listener(sftp.host, sftp.port or 0, str(sftp.host_key_file or ""))
    with suppress(OSError):
        _file(config, role).parent.mkdir(parents=True, exist_ok=True)
        replace_durably(_file(config, role), json.dumps(asdict(listener)))


def read(config: Config, role: str) -> Listener | None:
    """What the role noted at its last start. Releases before 0.3.0 noted nothing."""
    try:
        return Listener(**json.loads(damaged_files.read_text(_file(config, role)) or ""))
    except TypeError, ValueError:
        return None


def as_started(config: Config) -> Config:
    """The configuration with the gateway's noted address. A given public URL or region wins."""
    if (gateway := read(config, "gateway")) is None:
        return config
    s3 = replace(
        config.s3, host=gateway.host, port=gateway.port, url=config.s3.url or gateway.s3_url
    )
    if gateway.region and "OBJSTORE_S3_REGION" not in config.explicit:
        s3 = replace(s3, region=gateway.region)
    cert_file = Path(gateway.cert_file) if gateway.cert_file else None
    return replace(config, s3=s3, tls=replace(config.tls, cert_file=cert_file))


def sftp_as_started(config: Config) -> Sftp:
    """The SFTP settings with the server's host key file, which it notes as its `cert_file`."""
    noted = read(config, "sftp")
    if config.sftp.host_key_file or noted is None or not noted.cert_file:
        return config.sftp
    return replace(config.sftp, host_key_file=Path(noted.cert_file))


def open_for(config: Config, role: str) -> list[socket.socket]:
    """The listening sockets of `console`, `swift`, `sftp` or `metrics`."""
    host, port = {
        "console": (config.console.host, config.console.port),
        "swift": (config.swift.host or config.s3.host, config.swift.port or 0),
        "sftp": (config.sftp.host or config.s3.host, config.sftp.port or 0),
        "metrics": (config.metrics.host, config.metrics.port),
    }[role]
    record(config, role)
    try:
        if role in ("console", "sftp"):
            return _on_each_address(host, port) + ipv6_sockets(config, port)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        has_both = role == "metrics" and family == socket.AF_INET6
        return [
            socket.create_server(
                (host, port), family=family, backlog=config.s3.backlog, dualstack_ipv6=has_both
            )
        ]
    except (OSError, ValueError) as error:
        raise ConfigurationError(f"cannot listen on {host}:{port}: {error}") from error


def _on_each_address(host: str, port: int) -> list[socket.socket]:
    """`*` stands for all interfaces."""
    name = None if host in ("", "*") else host.strip("[]")
    found = socket.getaddrinfo(name, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    return [socket.create_server(address, family=family) for family, *_, address in set(found)]


def ipv6_sockets(config: Config, port: int) -> list[socket.socket]:
    """The second listening socket of a `dual_stack` port; none for others, or without IPv6.

    On one socket for both families, policies would see IPv4 clients under IPv6 addresses.
    """
    services = (config.s3, config.console, config.sftp)
    if not any(one.dual_stack and (one.host, one.port) == ("0.0.0.0", port) for one in services):
        return []
    try:
        return [socket.create_server(("::", port), family=socket.AF_INET6)]
    except OSError as error:
        if error.errno in (errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.EADDRNOTAVAIL):
            return []
        raise ConfigurationError(f"Cannot listen on [::]:{port}: {error.strerror}.") from error


def _file(config: Config, role: str) -> Path:
    return config.home / "run" / f"{role}-address.json"
