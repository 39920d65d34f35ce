"""Notices damage in a running store's embedded database, even if that stops all jobs."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from time import monotonic

from objstore_core.base import notices
from objstore_core.base.db.damage import is_damage, is_suspicious
from objstore_site.embedded import postgres_failure
from objstore_site.home.directory import Home
from objstore_site.local.plan import Plan
from objstore_site.local.preparing import Preparation
from objstore_site.startup.channel import Failure, Request
from objstore_site.startup.facts import Facts
from objstore_site.startup.planning import Step
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import RestartNeeded
from objstore_site.system.exit_codes import ExitCode

_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 2.0, 600.0


class DamageWatch:
    """Follows PostgreSQL's log, and has a child check the pages after a suspicious error."""

    def __init__(self, plan: Plan, terminal: Terminal, facts: Facts) -> None:
        self._plan, self._terminal, self._home = plan, terminal, Home(facts.home.path)
        self._facts = replace(facts, home=replace(facts.home, is_running=True))
        self._log = self._home.logs / "postgresql.log"
        self._offset = self._log.stat().st_size if self._log.exists() else 0
        self._check: Preparation | None = None
        self._is_suspect = False
        self._pause_s, self._not_before = _FIRST_PAUSE_S, 0.0

    def poll(self) -> None:
        """Never waits. Raises `RestartNeeded` for damage, because the start does the rebuild."""
        if not self._facts.can_replace_database or self._facts.database.unrepaired:
            return
        self._read_log()
        if self._check is None:
            is_wanted = self._is_suspect or (self._home.run / notices.DAMAGE_FILE).exists()
            if is_wanted and monotonic() >= self._not_before:
                self._is_suspect, self._check = False, Preparation(self._plan, self._terminal)
                self._check.send(Request(Step.CHECK_PAGES, self._facts))
        elif (answer := self._check.poll()) is not None:
            self.cancel()
            if isinstance(answer, Failure) and answer.code is ExitCode.DATABASE_DAMAGED:
                self._terminal.step("database", f"is damaged; restarting. {answer.message}")
                raise RestartNeeded
            self._back_off()

    def cancel(self) -> None:
        """End a check that is under way."""
        check, self._check = self._check, None
        if check is not None:
            check.close()

    def _read_log(self) -> None:
        with suppress(OSError):
            errors, self._offset = postgres_failure.new_errors(self._log, self._offset)
            self._is_suspect |= any(is_suspicious(*error) for error in errors)
            # A check causes such errors itself when it finds a damaged index.
            if self._check is None and any(is_damage(*error) for error in errors):
                notices.signal_damage(self._home.path)

    def _back_off(self) -> None:
        """An error that keeps coming for another reason must not keep the check running."""
        was_quiet = monotonic() > self._not_before + _LONGEST_PAUSE_S
        self._pause_s = _FIRST_PAUSE_S if was_quiet else min(2 * self._pause_s, _LONGEST_PAUSE_S)
        self._not_before = monotonic() + self._pause_s
