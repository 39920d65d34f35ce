"""The metrics port: `/metrics` summed over all processes of this home, `/health`, `/ready`.

Here: a small threaded server. Not here: what is counted (objstore_core.base.observability.metrics).
"""

from __future__ import annotations

import logging
import signal
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import FrameType

from objstore_core.base.config import config
from objstore_core.base.observability import logs, metrics, peers
from objstore_site.processes.readiness import probe_roles

log = logging.getLogger(__name__)
READY_WITHIN_S = 5


class Handler(BaseHTTPRequestHandler):
    """Four answers; everything else is 404."""

    server_version = "objstore"
    sys_version = ""
    timeout = 10

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        if path == "/metrics":
            text = metrics.exposition(config().home / "run" / "metrics")
            self._answer(200, text, "text/plain; version=0.0.4; charset=utf-8")
        elif path == peers.PATH:
            self._answer(200, metrics.export(config().home / "run" / "metrics"), "application/json")
        elif path == "/health":
            self._answer(200, "OK\n")
        elif path == "/ready":
            self._answer(*probe_roles(config(), READY_WITHIN_S))
        else:
            self._answer(404, "Not found.\n")

    do_HEAD = do_GET

    def _answer(self, status: int, text: str, kind: str = "text/plain; charset=utf-8") -> None:
        body = text.encode()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        log.debug(format, *args)


def main() -> None:
    """Serve until SIGTERM."""
    logs.set_up("metrics", config().logs.level)
    settings = config().metrics
    if ":" in settings.host:
        ThreadingHTTPServer.address_family = socket.AF_INET6
    server = ThreadingHTTPServer((settings.host, settings.port), Handler)
    server.daemon_threads = True
    signal.signal(signal.SIGTERM, _end)
    server.serve_forever(poll_interval=5)


def _end(signum: int, frame: FrameType | None) -> None:
    sys.exit(0)


if __name__ == "__main__":
    main()
