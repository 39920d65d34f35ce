"""Compares this host's copy of the database with the primary, and prints the outcome.

The argument is a `stranded.Step`. The exit status is 1 if the step should be repeated.
"""

from __future__ import annotations

import re
import sys
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path

import psycopg

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_site.embedded import wal
from objstore_site.embedded.postgres import USER, EmbeddedPostgres
from objstore_site.failover import awaited_members, clones, pending_mark
from objstore_site.failover.client import Agents
from objstore_site.failover.pending_mark import PendingMark
from objstore_site.failover.site import Site
from objstore_site.failover.stranded import Step
from objstore_site.home import membership
from objstore_site.home.drives import present_drives
from objstore_site.system.complaint import Complaint
from objstore_site.system.waiting import NotInTime, wait_until
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable
from storage_nodes.journal.rebuild.directories import opened

_CHANGES = "objstore_site.recovery.stranded_changes"
_JOURNALED = "This host has changes that the primary lacks. They are in the journal now"
_UNMERGEABLE = (JournalUnusable, psycopg.InternalError, psycopg.ProgrammingError)
_TEMPORARY = (psycopg.Error, StoreError, JournalUnreachable, OSError)
_DOES_NOT_START = (RuntimeError, ValueError, Complaint, NotInTime)
_NO_SPACE = re.compile("No space left|quota exceeded")
# Until a former copy counts as unreadable.
_ATTEMPTS, _STARTS, _RETRY_AFTER_S = 12, 3, 5.0
_REPLAYED_WITHIN_S = 900.0
# The former copy replays its own WAL, and writes none.
_READ_ONLY = {"primary_conninfo": "", "restore_command": "", "ssl": "off", "archive_mode": "off"}
_IS_AWAITED = "SELECT %s = ANY (string_to_array(current_setting(%s, true), ','))"
_IS_REPLAYED = """
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
                  AND wait_event = 'RecoveryRetrieveRetryInterval')
"""
_REPLAYED = "SELECT (pg_last_wal_replay_lsn() - '0/0')::bigint"
_FLUSHED = "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint"
# The same bytes of a segment in each timeline that has it, the latest first.
_WAL_BYTES = """
SELECT pg_read_binary_file('pg_wal/' || name, %s, %s, true) FROM pg_ls_waldir()
 WHERE substr(name, 9) = %s ORDER BY name DESC
"""
_PAGE_BYTES = 8192


def _has_other_wal(standby: Connection, primary: Connection) -> bool:
    """Timelines do not show it if the primary has lost WAL, and written over its positions."""
    [(end,)], [(flushed,)] = standby.execute(_REPLAYED), primary.execute(_FLUSHED)
    if end > flushed:
        return True
    start = (end - 1) // _PAGE_BYTES * _PAGE_BYTES
    high, low = divmod(start, 1 << 32)
    segment, offset = divmod(low, wal.SEGMENT_BYTES)
    page = (offset, end - start, f"{high:08X}{segment:08X}")
    own = standby.execute(_WAL_BYTES, page).fetchone()
    theirs = primary.execute(_WAL_BYTES, page).fetchall()
    return bool(theirs) and own not in theirs


def _connect_to_primary() -> Connection:
    primary = conninfo.connect(config().database, "objstore check", autocommit=True)
    primary.execute("SET statement_timeout = 0")
    return primary


def _connect_to_copy(sockets: Path) -> Connection:
    copy = psycopg.connect(
        host=str(sockets),
        port=membership.POSTGRES_PORT,
        user=USER,
        dbname="objstore",
        options="-c statement_timeout=0 -c timezone=UTC",
    )
    copy.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    return copy


def _compare_standby(site: Site) -> str:
    changes = import_module(_CHANGES)
    with _connect_to_primary() as primary, _connect_to_copy(site.postgres_sockets) as standby:
        origin = (
            changes.Origin.STANDBY
            if strict_paths.exists(site.standby_file)
            else changes.Origin.PRIMARY
        )
        [(is_awaited,)] = primary.execute(_IS_AWAITED, [site.name, awaited_members.SETTING])
        try:
            difference = changes.compare(standby, primary, origin, is_awaited=bool(is_awaited))
            if not difference.needs_merge:
                if origin is changes.Origin.PRIMARY or not _has_other_wal(standby, primary):
                    return ""
                clones.keep_after_swap(site)
                return "This standby has diverged, but has no changes to merge. It is cloned again."
            mark = changes.journal(standby, primary, difference)
            pending = PendingMark(mark=mark, is_journaled=True, restricts=difference.restricts)
            outcome = f"{_JOURNALED}, and the cluster merges them once every host answers."
        except JournalUnreachable as why:
            raise JournalUnreachable(_with_way_out(site, why)) from None
        except _UNMERGEABLE as why:
            pending, outcome = pending_mark.unmergeable(), _cannot_merge(why)
    pending_mark.write(site, pending)
    clones.keep_after_swap(site)
    return outcome


def _compare_former_copy(site: Site) -> str:
    data, log = site.home.database, site.home.logs / "postgresql.log"
    server = EmbeddedPostgres(data, site.home.sockets() / "former", log=log, settings=_READ_ONLY)
    try:
        # A server that has outlived its runner would be adopted.
        server.stop()
        (data / "standby.signal").touch(mode=0o644)
        server.settings |= wal.standby_limits(data)
        _start(server)
        wait_until(lambda: _is_replayed(server), what="its replay", timeout_s=_REPLAYED_WITHIN_S)
        for _ in range(_ATTEMPTS - 1):
            with suppress(*_TEMPORARY):
                return _journal_former_copy(site, server)
            time.sleep(_RETRY_AFTER_S)
        return _journal_former_copy(site, server)
    except (*_TEMPORARY, *_DOES_NOT_START) as why:
        if isinstance(why, StoreError | JournalUnreachable) or _NO_SPACE.search(str(why)):
            sys.exit(_with_way_out(site, why))  # the copy is not at fault
        _connect_to_primary().close()  # unless the primary is what has failed
        return _hold(site, why)
    finally:
        server.stop()


def _start(server: EmbeddedPostgres) -> None:
    for _ in range(_STARTS - 1):
        with suppress(RuntimeError):
            return server.start()
        server.stop()
        time.sleep(_RETRY_AFTER_S)
    return server.start()


def _with_way_out(site: Site, why: Exception) -> str:
    way_out = f"To give up its last commits, stop this host and move {site.home.database} away."
    return f"{_one_line(why)} {way_out}"


def _is_replayed(server: EmbeddedPostgres) -> bool:
    with _connect_to_copy(server.sockets) as copy:
        return bool(copy.execute(_IS_REPLAYED).fetchall()[0][0])


def _journal_former_copy(site: Site, server: EmbeddedPostgres) -> str:
    changes = import_module(_CHANGES)
    with (
        _connect_to_primary() as primary,
        _connect_to_copy(server.sockets) as copy,
        opened(present_drives(site.config)) as own,
    ):
        try:
            is_kept = clones.is_kept(site)
            difference = changes.compare_former(copy, primary, own, has_journaled=is_kept)
            if not difference.needs_merge:
                return "The primary has everything that this host's former database has."
            clones.keep_after_swap(site)
            mark = changes.journal(copy, primary, difference, own)
        except JournalUnreachable:
            raise
        except _UNMERGEABLE as why:
            return _hold(site, why)
    # As for a drive that has missed a recovery, only newer access rules stop the cluster.
    if not difference.restricts:
        return f"{_JOURNALED}, and `objstore reconcile` merges them."
    pending_mark.write(site, PendingMark(mark=mark, is_journaled=True, restricts=True))
    return f"{_JOURNALED}, and the cluster merges them once every host answers."


def _hold(site: Site, why: Exception) -> str:
    pending_mark.write(site, pending_mark.unmergeable())
    with suppress(*_TEMPORARY):  # the agent tries again
        _mark(site)
    return _cannot_merge(why)


def _cannot_merge(why: Exception) -> str:
    reason = _one_line(why)
    return f"This host's copy of the database cannot be merged. {pending_mark.ADVICE} ({reason})"


def _one_line(error: Exception) -> str:
    return " ".join(str(error).split())


def _mark(site: Site) -> str:
    if pending := pending_mark.read(site):
        if pending.is_journaled and not pending.restricts:
            agents = Agents(site)
            if agents.obstacle_to_pause(agents.survey()[1], must_answer=True):
                return ""  # the cluster would refuse requests, and could not merge
        with _connect_to_primary() as primary:
            drives = 2 if pending.is_journaled else 1
            import_module(_CHANGES).mark_drives(primary, pending.mark, drives)
        pending_mark.clear(site)
    return ""


def main() -> None:
    membership.apply()
    import_module("objstore_site.processes.django_apps")
    site = Site.of(config())
    assert site is not None
    if not config().database.url:
        sys.exit("The standby is compared once this host has reached the primary.")
    steps = {
        Step.STANDBY: _compare_standby,
        Step.FORMER_COPY: _compare_former_copy,
        Step.MARK: _mark,
    }
    try:
        sys.stdout.write(steps[Step(sys.argv[1])](site) + "\n")
    except _TEMPORARY as error:
        sys.stdout.write(_one_line(error) + "\n")
        sys.exit(1)


if __name__ == "__main__":
    main()
