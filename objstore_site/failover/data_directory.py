"""Hands this home's PostgreSQL data directory to Patroni, and keeps epochs apart.

`ha/epoch` names the epoch whose database the directory holds under Patroni. A directory of another
epoch is set aside, never deleted.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded import wal
from objstore_site.embedded.postgres import EmbeddedPostgres, create_database
from objstore_site.embedded.postgres_lock import DataDirectoryLock, in_use_message
from objstore_site.failover import clones
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.home import database_path
from objstore_site.home.membership import POSTGRES_PORT
from objstore_site.system import privileges
from objstore_site.system.complaint import Complaint
from storage_nodes.journal.timelines import RECOVERY_MARK

_REPLACING = "replacing"
_LAST_TIMELINE = 0xFFFFFFFF


def epoch(site: Site) -> int | None:
    """None if Patroni has not been given the directory."""
    try:
        return int((site.directory / "epoch").read_text())
    except FileNotFoundError, ValueError:
        return None


def assign(site: Site, to_epoch: int | None) -> None:
    site.directory.mkdir(mode=0o711, exist_ok=True)
    replace_durably(site.directory / "epoch", "" if to_epoch is None else f"{to_epoch}\n")


def has_database(site: Site) -> bool:
    return strict_paths.exists(site.home.database / "PG_VERSION")


def set_aside(site: Site, name: Path | None = None) -> Path | None:
    """Rename the data directory, if it holds anything, and return its new name."""
    _settle(site)
    data = site.home.database
    if not strict_paths.is_dir(data):
        return None
    if not any(data.iterdir()):
        with suppress(OSError):
            data.rmdir()
        return None
    return data.rename(name or clones.dated(data))


def _settle(site: Site) -> None:
    """Before the data directory is renamed. A copy that a clone has replaced is kept too."""
    database_path.make_renamable(site.home.database_entry)
    clones.finish_swap(site)
    clones.discard_unused(site)
    if strict_paths.exists(clones.replaced(site)):
        clones.replaced(site).rename(clones.dated(site.home.database))


def has_copy(site: Site, of_epoch: int) -> bool:
    """Whether this host has that epoch's database, even if a recovery was killed here."""
    if record := _replacement(site):
        former, former_epoch = record
        if former is None or strict_paths.exists(former):
            return former is not None and former_epoch == of_epoch
    # `carry_over` comes just before the next epoch is announced.
    return epoch(site) in (of_epoch, of_epoch + 1) and has_database(site)


def position(site: Site) -> tuple[int, int]:
    """The timeline and LSN of this host's copy of the present epoch's database; (0, 0) if unknown.

    It includes WAL that was received but not yet replayed, and needs no running server.
    """
    roster = site.stored_roster()
    if not roster.is_ha:
        return wal.position(site.home.database)
    if not has_copy(site, roster.epoch):
        return wal.UNKNOWN
    former, _ = _replacement(site) or (None, None)
    return wal.position(former if former and strict_paths.exists(former) else site.home.database)


def replace_database(site: Site, fill: Callable[[], None]) -> Path | None:
    """Have `fill` make a new data directory, and return the former one's new name.

    A failure puts the former one back. After a kill, `undo_replacement` does.
    """
    _settle(site)
    data = site.home.database
    former = clones.dated(data) if strict_paths.is_dir(data) and any(data.iterdir()) else None
    site.directory.mkdir(mode=0o711, exist_ok=True)
    record = {"former": former and former.name, "epoch": epoch(site)}
    replace_durably(site.directory / _REPLACING, json.dumps(record) + "\n")
    set_aside(site, former)
    assign(site, None)
    try:
        fill()
    except BaseException:
        discard(site)
        undo_replacement(site)
        raise
    # Emptied durably, so that a power cut cannot bring the record back.
    replace_durably(site.directory / _REPLACING, "")
    return former


def undo_replacement(site: Site) -> None:
    """Set aside a data directory that `replace_database` did not finish, and restore the former."""
    if (record := _replacement(site)) is None:
        return
    former, former_epoch = record
    is_away = former is not None and strict_paths.exists(former)
    if former is None or is_away or epoch(site) != former_epoch:
        EmbeddedPostgres(site.home.database, site.postgres_sockets).stop()
        set_aside(site)
    assign(site, former_epoch)
    if former is not None and is_away:
        former.rename(site.home.database)
    replace_durably(site.directory / _REPLACING, "")


def former(site: Site) -> Path | None:
    """Where the previous data directory is while `replace_database` fills the new one."""
    record = _replacement(site)
    return record[0] if record else None


def _replacement(site: Site) -> tuple[Path | None, int | None] | None:
    try:
        record = json.loads((site.directory / _REPLACING).read_text() or "null")
    except FileNotFoundError:
        return None
    if record is None:
        return None
    return record["former"] and site.home.database.with_name(record["former"]), record["epoch"]


def discard(site: Site) -> None:
    """Delete a data directory that was never completed."""
    shutil.rmtree(site.home.database, ignore_errors=True)


def carry_over(site: Site, from_epoch: int) -> None:
    """Keep this host's copy of the database in the next epoch, where Patroni promotes it."""
    if has_database(site):
        # Commits may have been lost, even if this copy ends at a clean shutdown.
        mark = site.home.database / RECOVERY_MARK
        timeline = wal.position(site.home.database)[0] or _LAST_TIMELINE
        replace_durably(mark, f"{timeline}\n", like=(site.home.database / "PG_VERSION").stat())
    if epoch(site) == from_epoch:
        # Patroni's copy of the cluster-wide settings would have commits wait for lost standbys.
        (site.home.database / "patroni.dynamic.json").unlink(missing_ok=True)
        assign(site, from_epoch + 1)


def prepare(site: Site, roster: Roster) -> None:
    """Before etcd and Patroni start. The anchor brings its database; others are cloned from it."""
    database_path.refuse_broken_link(site.home.database_entry, may_create=True)
    database_path.finish_move(site.home.database_entry)
    clones.finish_swap(site)
    undo_replacement(site)
    is_anchor = roster.anchor == site.name
    # A roster has no revision until its database has run for the first time.
    if is_anchor and roster.revision and not has_database(site):
        raise Complaint(
            f"The database in {site.home.database} is missing, and no standby can take over by"
            " itself. Run `objstore cluster recover`."
        )
    if epoch(site) != roster.epoch or (is_anchor and not has_database(site)):
        if is_anchor:
            _found(site)
        else:
            set_aside(site)
        assign(site, roster.epoch)
    make_ready_to_start(site)


def make_ready_to_start(site: Site) -> None:
    """Before each start of Patroni, which cannot continue a clone that was interrupted."""
    data = site.home.database
    # pg_basebackup writes the first of these files first, and the second last.
    first, last = data / "backup_label", data / "global" / "pg_control"
    if strict_paths.exists(first) and not strict_paths.exists(last):
        discard(site)
    account = privileges.server_account()
    for directory in (site.home.database, site.postgres_sockets):
        directory.mkdir(parents=True, exist_ok=True)
        privileges.own(directory, account)
    # Patroni adopts a server that it can see, but would start a second beside one that it cannot.
    lock = DataDirectoryLock(site.home.database, site.postgres_sockets, POSTGRES_PORT)
    with lock.acquire() as descriptor:
        if descriptor is None and not lock.has_local_process():
            raise RuntimeError(in_use_message(lock.data))
    if descriptor is None:
        lock.end_orphaned_backends()


def _found(site: Site) -> None:
    """Create the database if there is none, and give its role the cluster's password."""
    server = EmbeddedPostgres(
        site.home.database,
        site.postgres_sockets,
        log=site.home.logs / "postgresql.log",
        # A restored directory may hold the settings of a member.
        settings={"synchronous_standby_names": "", "ssl": "off"},
        shared=replace(site.membership, password=site.membership.cluster_password),
        is_private=True,
    )
    server.start()
    try:
        create_database(server.url("postgres"), "objstore")
    finally:
        server.stop()
    (site.home.database / "patroni.dynamic.json").unlink(missing_ok=True)
    # The anchor is etcd's only voter, and etcd may remember another database.
    shutil.rmtree(site.config.home / "etcd", ignore_errors=True)
