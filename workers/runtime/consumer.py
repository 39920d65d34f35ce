"""Celery's consumer, changed so that losing Redis during a job does not end the worker."""

from __future__ import annotations

from typing import Any

from celery.worker.consumer import Consumer


class ReconnectingConsumer(Consumer):
    """It leaves a lost connection's messages to the dispatcher, which sends their jobs again.

    Celery closes that connection twice. At the second time, Kombu would try to put the messages
    back through a transport that it has already discarded, and raise an `AttributeError`. It would
    do the same when a job that was running ends and acknowledges its message.
    """

    def on_connection_error_after_connected(self, exc: Any) -> None:
        connection: Any = self.connection
        for channel in connection.transport.channels if connection else ():
            channel.do_restore = False
            channel.basic_ack = channel.basic_reject = lambda *_, **__: None
        super().on_connection_error_after_connected(exc)
