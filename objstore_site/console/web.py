"""The console's web server: Django on waitress.

Requests are read whole before a thread takes them up, and answers are sent by nobody's thread: who
sends or reads slowly keeps no one else from being answered (ADR 0020).
"""

from __future__ import annotations

import os
import signal
import sys
from importlib import import_module

import waitress

from core.config import Config

# Forms only; Django refuses more than 2.5 MiB of fields itself.
BODY_BYTES = 3 << 20
HEAD_BYTES = 64 << 10
SILENT_S = 30
CONNECTIONS = 500


def serve_console(config: Config) -> None:
    """Serve the console until told to stop; what was begun has five seconds to end."""
    # While Django loads, exit directly: an import callback could swallow SystemExit.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    application = import_module("objstore_site.wsgi").application
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    waitress.serve(
        application,
        host=config.console.host,
        port=config.console.port,
        threads=config.console.threads,
        max_request_body_size=BODY_BYTES,
        max_request_header_size=HEAD_BYTES,
        channel_timeout=SILENT_S,
        cleanup_interval=SILENT_S // 3,
        connection_limit=CONNECTIONS,
        asyncore_use_poll=True,
        # What proxies say is judged by Django's settings and `peers`.
        clear_untrusted_proxy_headers=False,
        ident="objstore",
    )
