"""The client address and scheme of requests that arrive through trusted reverse proxies."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any

AsgiApplication = Callable[[Any, Any, Any], Awaitable[None]]

MAX_HOPS = 16
_MAX_ADDRESS_CHARS = 80
_FOR, _PROTO = b"x-forwarded-for", b"x-forwarded-proto"


def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    """An IP address with an optional port, or None. IPv4-mapped addresses become IPv4."""
    text = text.strip()
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


class TrustedProxies:
    """Decides whose `X-Forwarded-For` and `X-Forwarded-Proto` count."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._networks = [ip_network(network) for network in networks]
        self._classify = lru_cache(maxsize=4096)(self._classify_uncached)

    def is_trusted(self, peer: str) -> bool:
        return self._classify(peer)[1]

    def resolve(self, peer: str, scheme: str, forwarded_for: str, proto: str) -> tuple[str, str]:
        """The client's address and scheme, given those of the connection and the two headers."""
        if not self._classify(peer)[1]:
            return peer, scheme
        client = peer
        # Proxies append, so anything left of the last untrusted address may be forged.
        for hop in reversed(forwarded_for.rsplit(",", MAX_HOPS)[-MAX_HOPS:]):
            address, is_trusted = self._classify(hop.strip()[:_MAX_ADDRESS_CHARS])
            client = address or client
            if not is_trusted:
                break
        proto = proto.rpartition(",")[2].strip().lower()
        return client, proto if proto in ("http", "https") else scheme

    def _classify_uncached(self, text: str) -> tuple[str, bool]:
        address = parse_address(text)
        if address is None:
            return "", False
        return str(address), any(address in network for network in self._networks)


def behind_proxies(
    application: AsgiApplication, networks: Sequence[str], *, strip_headers: bool = False
) -> AsgiApplication:
    """Correct `client` and `scheme` in the ASGI scope. Without networks this adds nothing.

    `strip_headers` keeps Django from interpreting the headers again. S3 keeps them, because a
    signature may cover them.
    """
    if not networks:
        return application
    proxies = TrustedProxies(networks)

    def middleware(scope: dict[str, Any], receive: Any, send: Any) -> Awaitable[None]:
        if scope["type"] == "http":
            headers = scope["headers"]
            peer = scope["client"][0] if scope.get("client") else ""
            client, scheme = proxies.resolve(
                peer, scope.get("scheme", "http"), _joined(headers, _FOR), _joined(headers, _PROTO)
            )
            scope = scope | {"scheme": scheme}
            if proxies.is_trusted(peer):
                scope["tls_version"] = None  # it is the proxy's, not the client's
            if client != peer:
                scope["client"] = (client, 0)
            if strip_headers:
                scope["headers"] = [
                    pair for pair in headers if pair[0].replace(b"_", b"-") not in (_FOR, _PROTO)
                ]
        return application(scope, receive, send)

    return middleware


def _joined(headers: list[tuple[bytes, bytes]], wanted: bytes) -> str:
    return b",".join([value for name, value in headers if name == wanted]).decode("latin-1")
