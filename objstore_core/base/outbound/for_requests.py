"""The outbound policy for requests, on which hvac and Authlib are built."""

from __future__ import annotations

import ssl
from functools import cached_property
from typing import Any

import requests
from requests.adapters import HTTPAdapter
from urllib3.util import create_urllib3_context

from objstore_core.base.config import environment
from objstore_core.base.outbound import policy
from objstore_core.base.outbound.verification import without_strict_mode

# requests itself loads the bundle that one of these names.
_BUNDLE_VARIABLES = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")


def configure(session: requests.Session, *, has_own_authorities: bool) -> None:
    """Make a session follow the policy. Its requests may then raise `policy.BadSetting`.

    With `has_own_authorities`, servers are verified only by the file that `verify` names.
    Otherwise `REQUESTS_CA_BUNDLE` or `CURL_CA_BUNDLE` replaces the system's authorities, and
    without those, certifi's bundle adds to them.
    """
    adapter = _Adapter(has_own_authorities)
    for prefix in ("http://", "https://"):
        session.mount(prefix, adapter)


def timeout(deadline_s: float) -> tuple[float, float]:
    """The `timeout` argument of a request that has this deadline."""
    return policy.connect_timeout_s(deadline_s), deadline_s


class _Adapter(HTTPAdapter):
    """Chooses the proxy for each request, so that a redirect gets its own."""

    def __init__(self, has_own_authorities: bool) -> None:
        super().__init__()
        self._has_own_authorities = has_own_authorities
        has_bundle = any(map(environment().get, _BUNDLE_VARIABLES))
        self._trusts_system = not (has_own_authorities or has_bundle)

    @cached_property
    def _context(self) -> ssl.SSLContext:
        if self._has_own_authorities:  # urllib3 loads them into it
            return without_strict_mode(create_urllib3_context())
        return policy.tls_context(trusts_system=self._trusts_system)

    def send(self, request: Any, *args: Any, **options: Any) -> requests.Response:
        # After a redirect, the session adds this by its own reading of the environment.
        request.headers.pop("Proxy-Authorization", None)
        proxy = policy.proxy_for(request.url)
        options["proxies"] = {"all": proxy.url_with_credentials} if proxy else {}
        return super().send(request, *args, **options)

    def build_connection_pool_key_attributes(self, request: Any, *args: Any) -> Any:
        host, pool = super().build_connection_pool_key_attributes(request, *args)
        if host["scheme"] == "https":
            return host, {**pool, "ssl_context": self._context}
        return host, pool

    def proxy_manager_for(self, proxy: str, **options: Any) -> Any:
        if proxy.startswith("https:") and proxy not in self.proxy_manager:
            options["proxy_ssl_context"] = policy.tls_context(trusts_system=self._trusts_system)
        return super().proxy_manager_for(proxy, **options)

    def cert_verify(self, conn: Any, url: str, verify: Any, cert: Any) -> None:
        # By the URL, requests would not verify an HTTPS proxy that forwards plain HTTP.
        super().cert_verify(conn, conn.scheme, verify, cert)  # type: ignore[no-untyped-call]
