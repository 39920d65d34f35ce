"""The outbound policy for urllib3."""

from __future__ import annotations

from typing import Any

import urllib3

from objstore_core.base.outbound import policy


def pool_for(url: str, *, deadline_s: float, connections: int = 1) -> urllib3.PoolManager:
    """A pool for requests to this URL's server. It neither retries nor follows redirects.

    Raises `policy.BadSetting`.
    """
    timeout = urllib3.Timeout(connect=policy.connect_timeout_s(deadline_s), read=deadline_s)
    options: dict[str, Any] = {"retries": False, "timeout": timeout, "maxsize": connections}
    if url.lower().startswith("https:"):
        options["ssl_context"] = policy.tls_context()
    proxy = policy.proxy_for(url)
    if proxy is None:
        return urllib3.PoolManager(**options)
    if proxy.uses_tls:
        options["proxy_ssl_context"] = policy.tls_context()
    return urllib3.ProxyManager(proxy.url, proxy_headers=proxy.headers, **options)
