"""A bucket that a shared remote reaches belongs to the first tenant that replicates to it.

Several remotes may name one server, so a claim is on the endpoint, whatever the remote's name.
"""

from __future__ import annotations

import ipaddress
import socket
from contextlib import suppress

from objstore_core.base.errors import AccessDenied
from objstore_features.replication.models import Link


def server_of(endpoint: str) -> tuple[str, int | None]:
    """The host and port in one spelling. The standard ports of HTTP and HTTPS are one server."""
    address = endpoint.lower().partition("://")[2].rstrip("/")
    host, colon, digits = address.rpartition(":")
    if not (colon and digits.isdecimal()):
        host, digits = address, "80"
    port = int(digits)
    return _host(host.strip("[]").rstrip(".")), None if port in (80, 443) else port


def rival_of(link: Link) -> Link | None:
    """Another tenant's link to the same bucket, unless both tenants have remotes of their own."""
    if link.remote is None:
        return None
    others = (
        Link.objects.filter(destination__endswith=f"::{link.target_bucket}")
        .exclude(bucket__tenant_id=link.bucket.tenant_id)
        .select_related("remote")
        .defer("report")
    )
    server = server_of(link.remote.endpoint)
    for other in others:
        if other.remote is None or (other.remote.tenant_id and link.remote.tenant_id):
            continue
        if server_of(other.remote.endpoint) == server:
            return other
    return None


def check(link: Link) -> None:
    """Refuse a link to a bucket that another tenant has claimed. Hold `backlog.lock`."""
    if rival_of(link) is not None:
        raise AccessDenied(f"Another tenant replicates to {link.destination}.")


def _host(name: str) -> str:
    with suppress(OSError):
        name = socket.inet_ntoa(socket.inet_aton(name))  # 127.1 and its kin; no DNS query
    try:
        address = ipaddress.ip_address(name)
    except ValueError:
        return name
    address = getattr(address, "ipv4_mapped", None) or address
    return "localhost" if address.is_loopback or address.is_unspecified else str(address)
