"""Readiness probe of the gateway on this host."""

from __future__ import annotations

import ssl
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPSConnection

from core.config import Config
from objstore_site.running import reachable


def probe_gateway(config: Config, timeout_s: float) -> tuple[int, str]:
    """The status and body of the gateway's `/ready`, or 503 if it is unreachable."""
    try:
        with closing(_connection(config, timeout_s)) as connection:
            connection.request("GET", "/ready")
            response = connection.getresponse()
            return response.status, response.read(1000).decode(errors="replace")
    except (OSError, HTTPException) as error:
        return 503, f"The gateway is unreachable: {error}\n"


def _connection(config: Config, timeout_s: float) -> HTTPConnection:
    address = f"{reachable(config.s3.host)}:{config.s3.port}"
    if config.tls.cert_file is None:
        return HTTPConnection(address, timeout=timeout_s)
    # The certificate names the public host, not the listening address. No secret is sent.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return HTTPSConnection(address, timeout=timeout_s, context=context)
