"""Where a request to the console comes from: failed log-ins are counted by it."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address, ip_address

from django.http import HttpRequest

from core.config import config


def address(request: HttpRequest) -> str | None:
    """The client's address; of IPv6 the network, in which one client has as many as it likes."""
    # Each proxy adds whom it saw at the end; what stands before may be the client's invention.
    forwarded = request.META.get("HTTP_X_FORWARDED_FOR", "") if config().console.url else ""
    found = _parsed(forwarded.rpartition(",")[2]) or _parsed(request.META.get("REMOTE_ADDR", ""))
    if isinstance(found, IPv6Address):
        found = found.ipv4_mapped or IPv6Address(int(found) >> 64 << 64)
    return str(found) if found else None


def _parsed(text: str) -> IPv4Address | IPv6Address | None:
    text = text.strip()
    # Some proxies add the port. Not understood, everybody would have the proxy's address.
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    try:
        return ip_address(text)
    except ValueError:
        return None
