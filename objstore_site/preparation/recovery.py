"""The steps by which a single host's start recovers its database, while nothing else of it runs.

They are those of `objstore rebuild` and `objstore reconcile`, and none needs `--discard`. A
database is deleted only once its replacement is verified.
"""

from __future__ import annotations

import json
import logging
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path

import psycopg
from django.db import connections

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BackupError, ConfigurationError, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.wording import counted
from objstore_features.backup import reconcile, scratch
from objstore_features.events.recovery import restore_queue
from objstore_site.embedded import postgres_failure
from objstore_site.embedded.servers import LocalServers
from objstore_site.home import location
from objstore_site.home.directory import Home
from objstore_site.recovery import last_changes, procedure, report
from objstore_site.schema import migrating
from objstore_site.startup import database_files, refusals
from objstore_site.startup.facts import Comparison, Facts, LiveCopy, Server
from objstore_site.startup.planning import Step, decide
from storage_nodes.journal.checking.database import require_intact
from storage_nodes.journal.checking.sources import Directories
from storage_nodes.journal.files import ENOUGH
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import open_all, opened
from storage_nodes.journal.rebuild.new_history import RIVAL_WRITER
from storage_nodes.journal.rebuild.rebuilding import rebuild, refuse_gaps
from storage_nodes.journal.rebuild.report import Report

log = logging.getLogger("objstore_site.recovery.automatic")

_AUDIT = "INSERT INTO audit (actor, action, subject, detail) VALUES ('start', %s, 'automatic', %s)"
_HELD_SINCE = """
SELECT min(began) FROM copy_hold WHERE NOT EXISTS (
    SELECT FROM drive WHERE state <> 'removed' AND uuid <> ALL (%s))
"""
_IS_IN_USE = """
SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
   AND starts_with(application_name, 'objstore')
"""


class Recovery:
    """The embedded PostgreSQL is stopped before and after each step."""

    def __init__(
        self,
        config: Config,
        facts: Facts,
        say: Callable[[str], None],
        progress: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._config, self._facts, self._say, self._progress = config, facts, say, progress
        self._home, self._drives = Home(config.home), facts.present
        self._is_embedded = facts.database.server is Server.EMBEDDED

    def take(self, step: Step) -> Facts:
        """Raises `ConfigurationError` if the store is left without a database.

        If a merge leaves the database as it was, a notice says why.
        """
        data = self._home.database
        for former in sorted(strict_paths.glob(data.parent, f"{data.name}.before-recovery-*")):
            self._release(former, is_verified=False)
        {
            Step.REBUILD: self._rebuild_missing,
            Step.REPLACE_DAMAGED: self._replace_damaged,
            Step.REPLACE_LIVE_COPY: self._replace_copy,
            Step.MERGE: self._merge_and_mark,
        }[step]()
        return self._facts

    def _rebuild_missing(self) -> None:
        with self._database():
            self._rebuild("The database is missing.")

    def _merge_and_mark(self) -> None:
        self._merge()
        if self._facts.database.live_copy is LiveCopy.NEW:
            database_files.mark(self._home, LiveCopy.MERGED)
            self._say("The database is a copy of a running one. The next start tries a rebuild.")

    def _replace_copy(self) -> None:
        """PostgreSQL cannot tell whether files that were copied one by one fit together."""
        with self._database() as connection:
            if not last_changes.complete_journal(connection, open_all(self._drives)[0]):
                return
            held_since = self._held_since(connection)
        former = database_files.set_aside(self._home, "before-recovery")
        try:
            with self._database():
                result = self._rebuild("The database was copied while its server ran.", held_since)
        except Exception:
            log.exception("The copied database could not be rebuilt, so it is used as it is")
            shutil.rmtree(self._home.database)
            former.rename(self._home.database)
            return
        self._release(former, is_verified=not (result.versions_unreadable or result.gaps))

    def _held_since(self, connection: Connection) -> datetime | None:
        """When the hold began under which this copy was made; None if it lacks a drive."""
        copied = [one.drive for one in open_all(self._drives)[0]]
        since: datetime | None = None
        with suppress(psycopg.Error), connection.transaction():  # earlier releases have no holds
            [(since,)] = connection.execute(_HELD_SINCE, [copied])
        return since

    def _replace_damaged(self) -> None:
        damage = self._facts.database.damage
        can_run, former = True, None
        try:
            with opened(self._drives) as directories:
                can_run = last_changes.salvage(self._home.database, directories, self._say)
            if not history.find(open_all(self._drives)[0]):
                raise ConfigurationError(refusals.of_damage(damage).message)
            former = database_files.set_aside(self._home, "damaged")
            self._say(f"The damaged database is kept in {former}. {damage}")
            with self._database():
                self._rebuild("The database was damaged.")
        except Exception as error:
            if not can_run or self._facts.database.is_rebuilt:
                raise
            log.exception("The damaged database could not be replaced")
            self._keep_damaged(
                former, error.message if isinstance(error, StoreError) else str(error)
            )

    def _keep_damaged(self, former: Path | None, reason: str) -> None:
        """Serve what it still can. Its recorded damage holds collection."""
        if former is not None:
            shutil.rmtree(self._home.database)
            former.rename(self._home.database)
        notice = notices.Notice(
            f"The damaged database could not be replaced, and is in use again. {reason}",
            f"Remove that cause and restart, or move {self._home.database} away before a rebuild.",
            is_critical=True,
        )
        notices.post(self._home.path, notices.RECOVERY, notice)
        self._facts = self._facts.with_database(damage="", unrepaired=str(notice))

    def _rebuild(self, cause: str, held_since: datetime | None = None) -> Report:
        lost: list[str] = []

        def finish(connection: Connection, journal: history.History, result: Report) -> None:
            _require_enough_drives(connection, result)
            refuse_gaps(
                [gap for gap in result.gaps if gap.endswith(RIVAL_WRITER)], are_accepted=False
            )
            lost.extend(report.unreadable(reconcile.unreadable(connection, result.segments_lost)))
            connection.execute(_AUDIT, ("cluster.rebuild", json.dumps({"cause": cause})))

        url, steps = self._config.database.url, [restore_queue, finish]
        try:
            result = rebuild(
                url,
                self._drives,
                accept_gaps=self._accepts_gaps(),
                finishers=steps,
                progress=self._progress,
                held_since=held_since,
            )
        except ConfigurationError as error:
            drives = [word for path in self._drives for word in ("--drive", str(path))]
            command = shlex.join(["objstore", "rebuild", "--home", str(self._home.path), *drives])
            raise ConfigurationError(
                f"{cause} It cannot be rebuilt safely. {error.message} The command is `{command}`."
            ) from None
        database_files.mark(self._home, LiveCopy.NO)
        (self._home.run / notices.DAMAGE_FILE).unlink(missing_ok=True)
        self._facts = self._facts.with_database(
            exists=True,
            is_rebuilt=True,
            damage="",
            live_copy=LiveCopy.NO,
            comparison=Comparison.MATCHES,
        )
        self._say(
            f"{cause} Rebuilt it from {counted(result.drives_found, 'drive')}, with"
            f" {counted(result.rows['version'], 'version')}, up to {result.reached}."
        )
        if result.quarantined:
            self._say("Files that the journal does not account for were quarantined on the drives.")
        for line in (*result.notes, *lost):
            self._say(line)
        return result

    def _accepts_gaps(self) -> bool:
        """Whether the journal may end early, and has no hole that a missing drive could fill."""
        if not decide(self._facts).accepts_short_journal:
            return False
        directories = open_all(self._drives)[0]
        recorded, journal = location.newest(self._drives), history.find(directories)
        # Each file went to `ENOUGH` drives, so fewer missing ones cannot hold the only copies.
        has_enough = recorded is not None and len(recorded.drives) - len(directories) < ENOUGH
        return has_enough and journal is not None and not (journal.gaps or journal.is_mixed)

    def _merge(self) -> None:
        former = self._copy_database()
        plan = procedure.Plan(cause=procedure.AUTOMATIC, accepts_gaps=self._accepts_gaps())
        try:
            with self._database() as connection, connection.transaction():
                if not self._is_embedded and connection.execute(_IS_IN_USE).rowcount:
                    raise ConfigurationError("Other processes of the store use the database.")
                directories = open_all(self._drives)[0]
                if not (self._is_embedded and self._facts.database.has_intact_pages):
                    require_intact(Directories(directories))
                result = procedure.run(connection, directories, plan)
                connection.execute(_AUDIT, ("cluster.reconcile", json.dumps({"gaps": result.gaps})))
        except Exception as error:
            self._release(former, is_verified=True)  # the transaction has changed nothing
            if self._is_embedded and postgres_failure.damage_in(error):
                raise
            log.exception("The automatic recovery failed")
            self._post_refusal(error.message if isinstance(error, StoreError) else f"{error}.")
            return
        self._say("The database and the drives did not match, and were reconciled.")
        for line in report.lines(result):
            self._say(line)
        is_incomplete = result.outcome and result.outcome.is_incomplete
        has_conflicts = result.merged and result.merged.conflicts
        self._release(former, is_verified=not (is_incomplete or has_conflicts))

    def _post_refusal(self, reason: str) -> None:
        home = shlex.quote(str(self._home.path))
        notice = notices.Notice(
            f"The database and the drives do not match, and the start could not fix that. {reason}",
            f"Stop the store, and run `objstore reconcile --home {home}`"
            " with the option that this names, if any.",
            is_critical=True,
        )
        notices.post(self._home.path, notices.RECOVERY, notice)

    def _copy_database(self) -> Path | None:
        """Without room for a copy, the merge's single transaction is the only way back."""
        if not self._is_embedded:
            return None
        copy, data = database_files.sibling(self._home, "before-recovery"), self._home.database
        with suppress(BackupError, subprocess.CalledProcessError):
            size_bytes = sum(file.lstat().st_size for file in strict_paths.descendants(data))
            scratch.require_space(data, 2 * size_bytes, "a copy and the merge")
            subprocess.run(["cp", "-aLT", "--reflink=auto", data, copy], check=True)
            return copy
        shutil.rmtree(copy, ignore_errors=True)
        return None

    def _release(self, former: Path | None, *, is_verified: bool) -> None:
        if former is not None and is_verified:
            shutil.rmtree(former, ignore_errors=True)
        elif former is not None:
            self._say(f"The former database is kept in {former} until you delete it.")

    @contextmanager
    def _database(self) -> Iterator[Connection]:
        """The migrated database. An embedded server runs only inside the block."""
        settings = self._config.database
        own = replace(settings, url="") if self._is_embedded else settings
        servers = LocalServers.of(replace(self._config, database=own), self._home)
        servers.redis = None
        try:
            self._progress("starting PostgreSQL")
            servers.start()
            migrating.migrate()
            self._progress("reading the journal")
            connections.close_all()
            with conninfo.connect(settings, "recovery", autocommit=True) as connection:
                yield connection
        finally:
            connections.close_all()
            servers.stop()


def _require_enough_drives(connection: Connection, result: Report) -> None:
    """A few drives may be just those that had dropped out, with a journal of that time."""
    [(known,)] = connection.execute("SELECT count(*) FROM drive WHERE state <> 'removed'")
    may_lack_journal = known - result.drives_found >= ENOUGH
    if 2 * result.drives_found < known and (may_lack_journal or result.versions_unreadable):
        raise ConfigurationError(
            f"Only {result.drives_found} of {known} drives are here. Mount the others, or rebuild"
            " without them."
        )
