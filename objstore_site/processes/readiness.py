"""Readiness of the roles on this host."""

from __future__ import annotations

import fcntl
import os
import ssl
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection

from objstore_core.base.config import Config
from objstore_core.base.readiness_codes import HEADER, NotReady, ReadinessCode
from objstore_site.running import reachable

ROLES = (
    "gateway", "swift", "sftp", "cell", "console", "node", "worker", "dispatcher", "beat",
    "metrics",
)  # fmt: skip


def announce(config: Config, role: str) -> int | None:
    """Hold a lock that says the role is running, until the returned descriptor is closed."""
    # A process may run without a writable home; it then cannot be reported as running.
    with suppress(OSError):
        file = config.home / "run" / "roles" / role
        file.parent.mkdir(parents=True, exist_ok=True)
        lock = os.open(file, os.O_CREAT | os.O_RDWR, 0o600)
        fcntl.lockf(lock, fcntl.LOCK_SH)
        return lock
    return None


def probe_roles(config: Config, timeout_s: float) -> tuple[int, str]:
    """The answer of the metrics port's `/ready`."""
    roles = config.metrics.roles or ("gateway",)
    if absent := [role for role in roles if role != "gateway" and not is_running(config, role)]:
        return 503, f"Not running: {', '.join(absent)}\n"
    return probe_gateway(config, timeout_s) if "gateway" in roles else (200, "READY\n")


def is_running(config: Config, role: str) -> bool:
    """Whether another process of this home has announced the role."""
    try:
        with (config.home / "run" / "roles" / role).open("r+") as file:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def probe_gateway(config: Config, timeout_s: float) -> tuple[int, str]:
    """The status and body of the gateway's `/ready`, or 503 if it is unreachable."""
    status, body, _ = _request_ready(config, timeout_s)
    return status, body


def check_gateway(config: Config, timeout_s: float) -> NotReady | None:
    """Why this host's gateway is not ready; None if it is."""
    status, body, code = _request_ready(config, timeout_s)
    return None if status == 200 else NotReady(code, body.strip())


def _request_ready(config: Config, timeout_s: float) -> tuple[int, str, ReadinessCode]:
    try:
        with closing(_connection(config, timeout_s)) as connection:
            connection.request("GET", "/ready")
            response = connection.getresponse()
            body = response.read(1000).decode(errors="replace")
            return response.status, body, ReadinessCode(response.getheader(HEADER, ""))
    except (OSError, HTTPException) as error:
        return 503, f"The gateway is unreachable: {error}\n", ReadinessCode.GATEWAY_UNREACHABLE


def _connection(config: Config, timeout_s: float) -> HTTPConnection:
    address = f"{reachable(config.s3.host)}:{config.s3.port}"
    if config.tls.cert_file is None:
        return HTTPConnection(address, timeout=timeout_s)
    # The certificate names the public host, not the listening address. No secret is sent.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return HTTPSConnection(address, timeout=timeout_s, context=context)
