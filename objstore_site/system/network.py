"""Addresses of hosts: IPv4 addresses, IPv6 addresses and host names."""

from __future__ import annotations

import re
import socket
from contextlib import suppress
from ipaddress import ip_address

from objstore_core.base.errors import ConfigurationError

_HOST_NAME = re.compile(r"(?=.{1,253}$)([a-z0-9][a-z0-9-]{0,62}\.)*[a-z][a-z0-9-]{0,62}")
# Debian's installer maps a host's own name to this loopback address.
_PLACEHOLDER = "127.0.1.1"


def bracketed(address: str) -> str:
    """The address as it stands before a port."""
    return f"[{address}]" if ":" in address else address


def normalize(text: str) -> str:
    """The canonical spelling of an address. Raises `ConfigurationError` if it is none."""
    plain = text.strip().lower().removeprefix("[").removesuffix("]")
    with suppress(ValueError):
        found = ip_address(plain)
        is_scoped = found.version == 6 and (found.is_link_local or "%" in plain)
        if not (found.is_unspecified or found.is_multicast or is_scoped):
            return str(found)
    if _HOST_NAME.fullmatch(name := plain.removesuffix(".")):
        return name
    raise ConfigurationError(
        f"{text.strip()[:80]!r} cannot be a host's address. Give an IP address or a host name that"
        " other hosts can reach, without a port."
    )


def listening_ip(address: str) -> str:
    """The IP address of this host that `address` stands for. Raises `OSError` if there is none."""
    failure = OSError(f"{address} has no address")
    for family, _, _, _, place in socket.getaddrinfo(address, 0, type=socket.SOCK_STREAM):
        try:
            with socket.socket(family) as probe:
                probe.bind(place)
        except OSError as error:
            failure = error
        else:
            return str(place[0])
    raise failure


def own_address(text: str) -> str:
    """`normalize`, for an address that must belong to this host."""
    address = normalize(text)
    try:
        found = listening_ip(address)
    except OSError:
        raise ConfigurationError(f"{address} is not an address of this host.") from None
    if found == _PLACEHOLDER != address:
        raise ConfigurationError(
            f"{address} resolves to {found} here, which other hosts cannot reach. Correct"
            " /etc/hosts, or give an IP address."
        )
    return address


def address_towards(host: str, port: int) -> str:
    """This host's address on the route to another. Connecting a UDP socket sends nothing."""
    try:
        family, _, _, _, place = socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect(place)
            return str(probe.getsockname()[0])
    except OSError as error:
        raise ConfigurationError(f"Cannot reach {host}: {error.strerror}.") from None
