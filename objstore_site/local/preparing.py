"""The runner's side of `prepare_store`: at a start, with a recovery if needed, and afterwards."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from time import monotonic

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_site.embedded.servers import LocalServers
from objstore_site.home import membership
from objstore_site.home.directory import Home
from objstore_site.local.plan import Plan
from objstore_site.local.stages import NEEDS_RECOVERY, Stage
from objstore_site.running import forget_servers, write_servers
from objstore_site.startup import database_files
from objstore_site.supervision.child import Child
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint

_POLL_S, _REPORT_EVERY_S = 0.5, 30.0


@dataclass(kw_only=True)
class Preparation:
    """`keep_servers` restarts the servers that have died."""

    config: Config
    plan: Plan
    drives: Sequence[Path]
    terminal: Terminal
    keep_servers: Callable[[], object]
    _child: Child | None = None
    _has_recovered: bool = False

    def start_servers(self, servers: LocalServers) -> None:
        """Start them, after replacing a database that is damaged or was copied while it ran."""
        home = Home(self.config.home)
        notices.post(home.path, notices.RECOVERY, None)
        if self._may_replace(servers) and database_files.is_incomplete(home.database):
            self._recover(servers, "Its file PG_VERSION is missing.")
        elif self._may_replace(servers) and database_files.note_if_copied(home):
            self._recover(servers)
        else:
            try:
                servers.start()
            except RuntimeError as error:
                if not (self._may_replace(servers) and database_files.shows_damage(str(error))):
                    raise
                self._recover(servers, str(error))

    def prepare(self, servers: LocalServers | None) -> str:
        """Returns why it failed, if it did. Only a host with `servers` recovers by itself."""
        if servers is None or self._has_recovered:
            return self._run(Stage.PREPARE)[1]
        code, failure = self._run(Stage.COMPARE)
        if code == NEEDS_RECOVERY:
            self._recover(servers)
        elif self._may_replace(servers) and database_files.shows_damage(failure):
            self._recover(servers, failure)
        else:
            return failure
        return self._run(Stage.PREPARE)[1]

    def refresh_if(self, has_changed: Callable[[], bool]) -> None:
        """Begin a refresh, or report one that has ended. This never waits."""
        if self._child is None and has_changed():
            self._child = self.plan.preparing((), Stage.REFRESH)
            self._child.start()
            return
        process = self._child and self._child.process
        if process and process.poll() is not None and (failure := self._collect()[1]):
            self.terminal.step("drives", f"could not be checked: {failure}")

    def cancel(self) -> None:
        """End a step that is still running. Each can be repeated."""
        if self._child is not None:
            self._child.ask_to_stop()
            self._child.finish(within_s=_POLL_S)

    def _may_replace(self, servers: LocalServers) -> bool:
        is_manual = self.config.database.serve_outdated or membership.read(self.config.home)
        return servers.postgres is not None and not is_manual

    def _recover(self, servers: LocalServers, damage: str = "") -> None:
        self.terminal.step("database", "recovering it with the drives")
        forget_servers(self.config.home)
        if servers.postgres is not None:
            servers.postgres.stop()
        if failure := self._run(Stage.RECOVER, damage)[1]:
            raise Complaint(failure)
        self._has_recovered = True
        if servers.postgres is not None:
            servers.postgres.data = Home(self.config.home).database
        servers.start()
        write_servers(self.config.home, servers.addresses())

    def _run(self, stage: Stage, damage: str = "") -> tuple[int, str]:
        """It takes as long as it takes."""
        self._child = child = self.plan.preparing(self.drives, stage, damage)
        child.start()
        assert child.process is not None
        self.plan.fork_server.load_servers(with_celery=not self.plan.is_direct)
        if not self.plan.is_direct and not Home(self.config.home).credentials.exists():
            self.plan.fork_server.load_rest(wait=False)  # while the schema is created
        began = reported = monotonic()
        while True:
            with suppress(subprocess.TimeoutExpired):
                child.process.wait(_POLL_S)
                return self._collect()
            if stage is not Stage.RECOVER:
                self.keep_servers()
            if monotonic() > reported + _REPORT_EVERY_S:
                reported = monotonic()
                doing = "recovering" if stage is Stage.RECOVER else "migrating"
                self.terminal.step("database", f"still {doing} after {reported - began:.0f} s")

    def _collect(self) -> tuple[int, str]:
        """Show and log the ended step's messages. Returns its exit code and why it failed."""
        child, self._child = self._child, None
        assert child is not None
        assert child.process is not None
        code = child.process.wait()
        failure = child.last_words() if code else ""
        with suppress(OSError), child.log.open("a") as log:
            for line in Home(self.config.home).warnings.read_text().splitlines():
                self.terminal.complain(line)
                log.write(f"{line}\n")
        return code, failure
