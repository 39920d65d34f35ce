"""`manage.py dispatch`: takes due jobs to Celery and watches over nodes and drives until told
to stop.
"""

from __future__ import annotations

import argparse
import signal
import socket
import threading
from importlib import import_module
from types import FrameType
from typing import Any

from objstore_core.base import activation
from objstore_core.base.config import config
from objstore_core.base.observability import logs
from objstore_core.django_helpers.commands import StoreCommand
from objstore_site.home import membership
from storage_nodes.cluster import health
from workers.runtime import dispatcher


class Command(StoreCommand):
    """Run the dispatcher and the health loop. Any number of these may run."""

    help = "Dispatch due jobs and monitor nodes and drives."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--with-beat", action="store_true", help="Also queue periodic jobs.")
        parser.add_argument("--direct", action="store_true", help=argparse.SUPPRESS)

    def handle(self, *args: Any, **options: Any) -> None:
        direct = dispatcher.Dispatcher.direct() if options["direct"] else None
        if direct is None:
            # Jobs are published through the application these families are routed by.
            import_module("objstore_site.celery").app.set_current()
        logs.set_up("dispatcher", config().logs.level)
        stop = threading.Event()

        def end(signum: int, frame: FrameType | None) -> None:
            stop.set()

        signal.signal(signal.SIGTERM, end)
        signal.signal(signal.SIGINT, end)
        watching = threading.Thread(target=health.run, args=(stop,), name="health", daemon=True)
        watching.start()
        roles = ("dispatcher", "beat") if options["with_beat"] else ("dispatcher",)
        runner = activation.sockets.pop() if activation.sockets else None
        threading.Thread(
            target=_monitor, args=(stop, runner, roles), name="status", daemon=True
        ).start()
        may_sleep = bool(runner and config().cluster.idle_s and not membership.read(config().home))
        dispatcher.run(stop, direct, with_beat=options["with_beat"], may_sleep=may_sleep)
        watching.join(timeout=10)


def _monitor(stop: threading.Event, runner: socket.socket | None, roles: tuple[str, ...]) -> None:
    """It is loaded a little later, so that it does not slow the start down."""
    if not stop.wait(5):
        import_module("objstore_site.status.monitor").run(stop, runner, roles)
