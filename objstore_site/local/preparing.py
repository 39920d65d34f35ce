"""The runner's end of the child that takes the steps which need Django."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection
from time import monotonic

from objstore_site.local.plan import Plan
from objstore_site.startup import channel
from objstore_site.startup.channel import Failure, Progress, Request
from objstore_site.startup.facts import Facts
from objstore_site.supervision.child import Child
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.exit_codes import ExitCode

_POLL_S, _REPORT_EVERY_S, _EXIT_WITHIN_S = 0.5, 10.0, 5.0


class Preparation:
    """One `prepare_store` process, which runs until `close`."""

    def __init__(self, plan: Plan, terminal: Terminal) -> None:
        self._terminal, self._is_busy = terminal, False
        self._progress = ""
        ours, theirs = socket.socketpair()
        with theirs:
            self._child: Child = plan.preparing((), theirs)
            self._child.start()
        self._channel: Connection = channel.connect(ours)

    def send(self, request: Request) -> None:
        """Let the child begin. This does not wait for its answer."""
        self._is_busy, self._progress = True, ""
        with suppress(OSError):  # `poll` reports that it has died
            self._channel.send(request)

    def poll(self, timeout_s: float = 0.0) -> Facts | Failure | None:
        """Show the child's lines, and return its answer if that has come."""
        while self._channel.poll(timeout_s):
            try:
                message: Facts | Failure | Progress | str = self._channel.recv()
            except EOFError, OSError:
                self._child.finish(within_s=_EXIT_WITHIN_S)
                return Failure(ExitCode.FAILED, self._child.last_words())
            if isinstance(message, Progress):
                self._progress = f": {message.text}"
                return None
            if not isinstance(message, str):
                self._is_busy = False
                return message
            self._terminal.complain(message)
        return None

    def wait(self, activity: str, meanwhile: Callable[[], object]) -> Facts | Failure:
        """Wait for the answer without a limit."""
        began = reported = monotonic()
        while (answer := self.poll(_POLL_S)) is None:
            meanwhile()
            if monotonic() > reported + max(_REPORT_EVERY_S, min((reported - began) / 10, 30.0)):
                reported = monotonic()
                text = f"still {activity} after {reported - began:.0f} s{self._progress}"
                self._terminal.step("database", text)
        return answer

    def close(self) -> None:
        """End the child. A step that this interrupts can be repeated."""
        self._channel.close()
        if self._is_busy:
            self._child.ask_to_stop()
        self._child.finish(within_s=_POLL_S if self._is_busy else _EXIT_WITHIN_S)
