"""Runs the checks of status in the dispatcher, and announces what begins and ends."""

from __future__ import annotations

import logging
import socket
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING

from django.db import DatabaseError, connection

from objstore_core.base import clock, notices
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.jobs import instance
from objstore_features.health import addresses, messages, saved_addresses
from objstore_features.health.addresses import Address
from objstore_features.health.problems import Problem, State
from objstore_features.health.tracker import Tracker
from objstore_site.status.probes import examine
from objstore_site.status.report import Report
from storage_nodes.cluster import health

if TYPE_CHECKING:
    from objstore_features.health.outbox import Outbox

log = logging.getLogger(__name__)

EVERY_S, MIN_PAUSE_S, CHECK_WITHIN_S = 60.0, 10.0, 60.0
# After these, most checks were not made.
_INCOMPLETE = {"database-down", "database-unprepared", "not-monitored", "start-waiting"}


class Monitor:
    """`say` gets each line. The code for sending is loaded with the first address."""

    def __init__(self, say: Callable[[str], None], roles: tuple[str, ...] = ()) -> None:
        self._say, self._roles, self._tracker = say, roles, Tracker()
        self._check: Future[Report] | None = None
        self._saved, self._is_copy = addresses.read_copy(), False
        self._outbox: Outbox | None = None
        self._ping_at = 0.0
        self._ping_errors: dict[str, str] = {}

    def round(self) -> float:
        """Check and announce. Returns when the next round is due."""
        began_at, report = clock.monotonic(), self._report()
        known = [*(one.open() for one in self._saved), *addresses.of_settings()]
        if known and self._outbox is None:
            self._outbox = import_module("objstore_site.status.announcing").shared_outbox()
        if self._outbox:
            self._outbox.load(self._tracker)
        acknowledged = {one.key for one in report.acknowledged}
        for key in acknowledged:
            self._tracker.forget(key)
        self._print_changes(report)
        codes = Counter((one.code,) for one in self._tracker.open.values())
        metrics.problems.values = {labels: float(count) for labels, count in codes.items()}
        due_at = min(began_at + EVERY_S, self._tracker.due_at)
        if self._outbox:
            recipients = [one for one in known if not one.is_heartbeat]
            self._outbox.flush(recipients, self._tracker, acknowledged)
            self._ping([one for one in known if one.is_heartbeat], report, began_at)
            _post_errors(self._outbox.errors | self._ping_errors)
            due_at = min(due_at, self._outbox.due_at)
        return due_at

    def _print_changes(self, report: Report) -> None:
        problems = [one for one in report.problems if one.code != "gateway-unchecked"]
        is_complete = _INCOMPLETE.isdisjoint(one.code for one in problems)
        began, ended = self._tracker.observe(problems, clock.monotonic(), is_complete=is_complete)
        for some, line_of in ((began, messages.began_line), (ended, messages.ended_line)):
            for one in some:
                if one.code != "process-crashing":  # the runner prints that itself
                    self._say(line_of(one))

    def _report(self) -> Report:
        """A database or a disk that hangs blocks only the thread of the check."""
        if self._check is None:
            self._check = Future()
            threading.Thread(target=self._examine, args=[self._check], daemon=True).start()
        text = "The store's checks do not finish. Its database or a disk may hang."
        if wait([self._check], CHECK_WITHIN_S).done:
            check, self._check = self._check, None
            if not (error := check.exception()):
                return check.result()
            log.error("The checks of status failed", exc_info=error)
            text = f"The store's checks fail: {error}"
        problem = Problem(State.UNAVAILABLE, text, "", "not-monitored")
        return Report(home=str(config().home), problems=[problem])

    def _examine(self, result: Future[Report]) -> None:
        try:
            report = examine(config(), may_scan=False, own_roles=self._roles)
            if report.drives:
                with suppress(DatabaseError):
                    self._saved = saved_addresses.refresh_copy()
                    self._is_copy = instance.is_copy()
            result.set_result(report)
        except Exception as error:
            result.set_exception(error)
        finally:
            connection.close()

    def _ping(self, heartbeats: list[Address], report: Report, now: float) -> None:
        """A copy's heartbeat would hide the death of its original."""
        if now >= self._ping_at and report.state.rank < State.UNAVAILABLE.rank:
            self._ping_at = now + EVERY_S - MIN_PAUSE_S
            ping = import_module("objstore_features.health.delivery").ping
            errors = {one.name: ping(one) for one in heartbeats if not self._is_copy}
            self._ping_errors = {name: error for name, error in errors.items() if error}


def run(stop: threading.Event, runner: socket.socket | None, roles: tuple[str, ...]) -> None:
    """The runner prints each datagram, and takes an empty one as a sign of life."""

    def say(line: str) -> None:
        if line:
            log.warning("%s", line)
        if runner is not None:
            with suppress(OSError):
                runner.send(line.encode(errors="replace"), socket.MSG_DONTWAIT)

    monitor, due_at = Monitor(say, roles), 0.0
    _post_errors({})
    while not stop.wait(MIN_PAUSE_S):
        health.changed.wait(max(0, due_at - clock.monotonic()))
        health.changed.clear()
        try:
            due_at = monitor.round()
            say("")
        except Exception:
            log.exception("Problems could not be announced")


def _post_errors(errors: dict[str, str]) -> None:
    text = " ".join(f"{name} cannot be reached. {error}" for name, error in sorted(errors.items()))
    notice = notices.Notice(text, "Correct that, and run `objstore notify test`.") if text else None
    notices.post(config().home, notices.DELIVERY, notice)
