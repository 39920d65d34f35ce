"""Notices damage in a running store's embedded database, even if that stops all jobs."""

from __future__ import annotations

from dataclasses import replace

from objstore_site.embedded.suspicion import Suspicion
from objstore_site.home.directory import Home
from objstore_site.local.plan import Plan
from objstore_site.local.preparing import Preparation
from objstore_site.startup.channel import Failure, Request
from objstore_site.startup.facts import Facts
from objstore_site.startup.planning import Step
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import RestartNeeded
from objstore_site.system.exit_codes import ExitCode


class DamageWatch:
    """Follows PostgreSQL's log, and has a child check the pages after a suspicious error."""

    def __init__(self, plan: Plan, terminal: Terminal, facts: Facts) -> None:
        self._plan, self._terminal, self._home = plan, terminal, Home(facts.home.path)
        self._facts = replace(facts, home=replace(facts.home, is_running=True))
        self._suspicion = Suspicion(self._home, self._home.logs / "postgresql.log")
        self._check: Preparation | None = None

    def poll(self) -> None:
        """Never waits. Raises `RestartNeeded` for damage, because the start does the rebuild."""
        if not self._facts.can_replace_database or self._facts.database.unrepaired:
            return
        self._suspicion.read_logs(is_checking=self._check is not None)
        if self._check is None:
            if self._suspicion.take():
                self._check = Preparation(self._plan, self._terminal)
                self._check.send(Request(Step.CHECK_PAGES, self._facts))
        elif (answer := self._check.poll()) is not None:
            self.cancel()
            if isinstance(answer, Failure) and answer.code is ExitCode.DATABASE_DAMAGED:
                self._terminal.step("database", f"is damaged; restarting. {answer.message}")
                raise RestartNeeded
            self._suspicion.back_off()

    def cancel(self) -> None:
        """End a check that is under way."""
        check, self._check = self._check, None
        if check is not None:
            check.close()
