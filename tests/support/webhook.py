"""A webhook receiver on loopback."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = self.server.status_for(body)
        if status == 200:
            self.server.requests.append((self.headers, body))
            self.server.records += json.loads(body).get("Records", [])
        self.send_response(status)
        self.end_headers()


@contextmanager
def webhook():
    """It keeps the `requests` and `records` for which `status_for(body)` was 200."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}/hook"
        server.requests, server.records, server.status_for = [], [], lambda body: 200
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
