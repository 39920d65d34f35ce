"""The certificate authorities, proxy and timeouts of every HTTP request to an outside service.

A caller also bounds the whole exchange, with `objstore_core.base.io.deadline` or `asyncio.timeout`.
Clients that talk to the store's own hosts and cells must not use this module: they connect
directly, and trust only their own authority.
"""

from __future__ import annotations

import base64
import ipaddress
import os
import re
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

from urllib3.util import create_urllib3_context

from objstore_core.base.config import config, environment
from objstore_core.base.io import strict_paths
from objstore_core.base.outbound.verification import without_strict_mode

MAX_CONNECT_S = 5
_DEFAULT_PORTS = {"http": 80, "https": 443}
_ENTRY_WITH_PORT = re.compile(r"(\[.*\]|[^:]*):(\d{1,5})")

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class BadSetting(OSError):
    """A proxy variable or the CA file cannot be used. The message holds no secret."""


@dataclass(frozen=True)
class Proxy:
    """`url` has no credentials, so it may appear in messages."""

    url: str
    user: str = field(default="", repr=False)
    password: str = field(default="", repr=False)

    @property
    def uses_tls(self) -> bool:
        return self.url.startswith("https:")

    @property
    def headers(self) -> dict[str, str]:
        """What authenticates a request to the proxy. They must not be sent through a tunnel."""
        if not self.user:
            return {}
        token = base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"Proxy-Authorization": f"Basic {token}"}

    @property
    def url_with_credentials(self) -> str:
        credentials = f"{quote(self.user, safe='')}:{quote(self.password, safe='')}@"
        return self.url.replace("//", f"//{credentials}", 1) if self.user else self.url


def connect_timeout_s(deadline_s: float) -> float:
    """Shorter than the deadline, so that an unreachable service can be told from a slow one."""
    return min(MAX_CONNECT_S, 0.8 * deadline_s)


def tls_context(*, trusts_system: bool = True) -> ssl.SSLContext:
    """A new client context with `add_authorities`. It takes tens of milliseconds to load."""
    context = without_strict_mode(create_urllib3_context())
    add_authorities(context, trusts_system=trusts_system)
    return context


def add_authorities(context: ssl.SSLContext, *, trusts_system: bool = True) -> None:
    """Trust the system's authorities, and those of `outbound.ca_file`.

    `trusts_system` is false for a client whose operator has named a bundle to use instead.
    """
    if trusts_system:
        context.load_default_certs()
    for ca_file in authority_files():
        try:
            context.load_verify_locations(ca_file)
        except OSError as error:
            raise BadSetting(f"OBJSTORE_OUTBOUND_CA_FILE={ca_file} is unusable: {error}") from None


def authority_files() -> list[Path]:
    """`outbound.ca_file`, or if that is a directory, its readable files that hold certificates."""
    path = config().outbound.ca_file
    if path is None or not os.path.isdir(path):
        return [path] if path else []
    found = []
    for file in sorted(filter(os.path.isfile, strict_paths.glob(path, "*"))):
        with suppress(OSError):
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(file)
            found.append(file)
    return found


def proxy_for(url: str) -> Proxy | None:
    """The proxy that the environment names for a URL, or None to connect directly."""
    target, variables = urlsplit(url), environment()
    name, value = _variable(variables, f"{target.scheme}_proxy")
    if not value:
        name, value = _variable(variables, "all_proxy")
        if value.lower().startswith("socks"):  # it is meant for other programs
            return None
    host = (target.hostname or "").rstrip(".")
    if not value or _is_local(host):
        return None
    port = target.port or _DEFAULT_PORTS.get(target.scheme)
    exceptions = f"{variables.get('no_proxy', '')},{variables.get('NO_PROXY', '')}".lower()
    if any(_matches(entry, host, port) for entry in re.findall(r"""[^\s,;"']+""", exceptions)):
        return None
    return _parse_proxy(name, value)


def _variable(variables: Mapping[str, str], lower_case: str) -> tuple[str, str]:
    """As in Python's own clients, the lower-case variable wins even if it is empty."""
    name = lower_case if lower_case in variables else lower_case.upper()
    return name, variables.get(name, "").strip().strip("\"'")


def _parse_proxy(name: str, value: str) -> Proxy:
    scheme, rest = value.split("://", 1) if "://" in value else ("http", value.removeprefix("//"))
    # By hand, because people do not escape the @, / or # in a password.
    credentials, _, address = rest.rpartition("@")
    user, _, password = credentials.partition(":")
    with suppress(ValueError):
        parts = urlsplit(f"{scheme}://{address}")
        if parts.scheme in _DEFAULT_PORTS and parts.hostname and parts.port != 0:
            return Proxy(f"{parts.scheme}://{parts.netloc}", unquote(user), unquote(password))
    raise BadSetting(f"{name} must be the URL of an HTTP proxy, such as http://proxy:3128.")


def _is_local(host: str) -> bool:
    """To a proxy these names mean its own machine. Secrets may also go to them without TLS."""
    if (address := _address(host)) is not None:
        return address.is_loopback or address.is_link_local or address.is_unspecified
    return host == "localhost" or host.endswith(".localhost")


def _address(host: str) -> Address | None:
    """Also in the short forms that resolvers accept, such as 127.1."""
    with suppress(OSError, ValueError):
        return ipaddress.IPv4Address(socket.inet_aton(host))
    with suppress(ValueError):
        address = ipaddress.IPv6Address(host)
        return address.ipv4_mapped or address
    return None


def _matches(entry: str, host: str, port: int | None) -> bool:
    """Whether an entry of NO_PROXY covers the host. Names are not resolved."""
    entry = entry.rpartition("://")[2].rstrip("/")
    if with_port := _ENTRY_WITH_PORT.fullmatch(entry):
        if int(with_port[2]) != port:
            return False
        entry = with_port[1]
    entry = entry.strip("[]")
    if (address := _address(host)) is not None:
        with suppress(ValueError):
            return address in ipaddress.ip_network(entry, strict=False)
        return fnmatchcase(host, entry)
    domain = entry.removeprefix("*.").strip(".")
    return fnmatchcase(host, domain) or host.endswith(f".{domain}")
