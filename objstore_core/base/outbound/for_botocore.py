"""The outbound policy for boto3, whose clients accept only one CA file and no TLS context."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any

from botocore.httpsession import ProxyConfiguration, URLLib3Session, get_cert_path

from objstore_core.base.outbound import policy


class Transport:
    """Sends the requests of a client that has `send` as its `before-send` handler.

    `options` go to botocore's HTTP session. With `has_own_authorities`, `verify` alone decides
    which servers are trusted. Without `trusts_system`, it replaces only the system's authorities.
    `proxies` replace those of the environment.
    """

    def __init__(
        self,
        *,
        verify: str | bool,
        has_own_authorities: bool = False,
        trusts_system: bool = True,
        proxies: Mapping[str, str] | None = None,
        **options: Any,
    ) -> None:
        self._options = options | {"verify": verify}
        self._has_own_authorities = has_own_authorities
        self._trusts_system = trusts_system
        self._proxies = proxies
        self._sessions: dict[tuple[str, str | None], Any] = {}
        self._lock = threading.Lock()

    def send(self, request: Any, **_: Any) -> Any:
        """Raises botocore's errors, or `policy.BadSetting`."""
        route = request.url.partition(":")[0].lower(), self._proxy_url(request.url)
        with self._lock:
            if route not in self._sessions:
                self._sessions[route] = self._open(*route)
            session = self._sessions[route]
        return session.send(request)

    def close(self) -> None:
        with self._lock:
            for session in self._sessions.values():
                session.close()

    def _proxy_url(self, url: str) -> str | None:
        if self._proxies is not None:
            return ProxyConfiguration(self._proxies).proxy_url_for(url) or None
        proxy = policy.proxy_for(url)
        return proxy.url_with_credentials if proxy else None

    def _open(self, scheme: str, proxy_url: str | None) -> Any:
        options: dict[str, Any] = self._options | {"proxies": {scheme: proxy_url}}
        if self._has_own_authorities:
            return URLLib3Session(**options)
        if proxy_url and proxy_url.startswith("https:"):
            # Only with a bundle for the proxy does botocore give it a context.
            bundle = {"proxy_ca_bundle": get_cert_path(options["verify"])}
            options["proxies_config"] = bundle | (options.get("proxies_config") or {})
        elif scheme == "http":
            return URLLib3Session(**options)
        return _TrustingSession(self._trusts_system, **options)


class _TrustingSession(URLLib3Session):  # type: ignore[misc]  # botocore has no types
    def __init__(self, trusts_system: bool, **options: Any) -> None:
        self._trusts_system = trusts_system
        super().__init__(**options)

    def _get_ssl_context(self) -> Any:
        context = super()._get_ssl_context()
        policy.add_authorities(context, trusts_system=self._trusts_system)
        return context
