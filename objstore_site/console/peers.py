"""Where a request to the console comes from: failed log-ins are counted by it."""

from __future__ import annotations

from ipaddress import IPv6Address
from typing import Any

from django.http import HttpRequest

from objstore_core.base.config import config
from objstore_core.base.proxies import TrustedProxies, parse_address

# In the scope and the WSGI environment of a request that another cell has forwarded.
ENVELOPE = "objstore.envelope"


def address(request: HttpRequest) -> str | None:
    """The client's address; of IPv6 the network, in which one client has as many as it likes."""
    found = parse_address(request.META.get("REMOTE_ADDR", ""))
    # A proxy with a public address must be in `proxy.trusted`, or anybody could pose as one.
    may_be_proxy = not (found and found.is_global) or request.META.get(ENVELOPE) is not None
    if config().console.url and may_be_proxy:
        # Each proxy adds whom it saw at the end; what stands before may be the client's invention.
        forwarded = request.META.get("HTTP_X_FORWARDED_FOR", "")
        found = parse_address(forwarded.rpartition(",")[2]) or found
    if isinstance(found, IPv6Address):
        found = IPv6Address(int(found) >> 64 << 64)
    return str(found) if found else None


def apply_trusted_proxies(environ: dict[str, Any]) -> None:
    """Resolve a WSGI request's forwarding headers and remove them, if `proxy.trusted` is set."""
    # Of a forwarded request, the cell that the client reached has resolved them.
    if (networks := config().proxy.trusted) and environ.get(ENVELOPE) is None:
        environ["REMOTE_ADDR"], environ["wsgi.url_scheme"] = TrustedProxies(networks).resolve(
            environ.get("REMOTE_ADDR", ""),
            environ["wsgi.url_scheme"],
            environ.pop("HTTP_X_FORWARDED_FOR", ""),
            environ.pop("HTTP_X_FORWARDED_PROTO", ""),
        )
