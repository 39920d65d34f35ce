"""The metrics port: `/metrics` summed over all processes of this home, `/health`, `/ready`.

Here: a small threaded server. Not here: what is counted (objstore_core.base.observability.metrics).
"""

from __future__ import annotations

import logging
import signal
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import FrameType

from objstore_core.base import activation
from objstore_core.base.config import config
from objstore_core.base.observability import logs, metrics, peers
from objstore_site.processes import listeners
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


class _Server(ThreadingHTTPServer):
    def __init__(self, listening: socket.socket) -> None:
        super().__init__(("", 0), Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listening
        self.is_idle = False

    def handle_timeout(self) -> None:
        self.is_idle = threading.active_count() == 1


def main() -> None:
    """Serve until SIGTERM or, if started on demand, until idle."""
    logs.set_up("metrics", config().logs.level)
    server = _Server((activation.sockets or listeners.open_for(config(), "metrics"))[0])
    # The counters of a peer that is down exist only in this process.
    if activation.sockets and not config().metrics.peers:
        server.timeout = config().cluster.idle_s
    signal.signal(signal.SIGTERM, _end)
    while not server.is_idle:
        server.handle_request()


def _end(signum: int, frame: FrameType | None) -> None:
    sys.exit(0)


if __name__ == "__main__":
    main()
