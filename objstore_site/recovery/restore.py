"""Restoring a backup into a data directory, or in place of a home's embedded database."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BackupError
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.commands import ACTOR
from objstore_features.backup import catalog, reconcile
from objstore_features.backup.catalog import time_text
from objstore_features.backup.destinations.opening import find_backups, served_drives
from objstore_features.backup.postgres import recovery
from objstore_features.switching import folders
from objstore_features.switching.folders import State
from objstore_site.embedded.postgres_lock import DataDirectoryLock, in_use_message
from objstore_site.home import database_path
from objstore_site.home.directory import Home
from objstore_site.recovery import last_changes, procedure
from objstore_site.startup import copies
from objstore_site.system import privileges
from storage_nodes.journal.checking import pages
from storage_nodes.journal.rebuild.directories import Directory, open_all
from storage_nodes.node import keyfile

ACCESS_WARNING = (
    "Access goes back too: keys, tokens and permissions that were revoked after that time work"
    " again. Later object locks and legal holds stay."
)
PROTECTION_STAYS = "Access, object locks and legal holds stay as they are now."
_EXCEPT_IN_GAPS = (
    "Revocations and locks in a gap of the journal are an exception: --accept-gaps gives them up."
    " If a gap is reported, repeat them before clients return."
)
ROLLS_FORWARD = "It is then rolled forward from the journal."
_CONVERTED = "Objects of MinIO that were deleted before their conversion cannot be brought back."
_AUDIT = "INSERT INTO audit (actor, action, subject, detail) VALUES (%s, 'backup.restore', %s, %s)"


@dataclass(kw_only=True)
class Restored:
    """The fields are an interface: `backup restore --json` prints them."""

    backup: str
    restored_to: datetime
    # The drives have all data for any later time. None if they have purged nothing.
    trash_reaches_back_to: datetime | None
    data_directory: Path
    old_data_directory: Path | None = None
    outcome: reconcile.Outcome | None = None
    drives_refused: dict[str, str] = field(default_factory=dict)
    warning: str = ""
    # Set if the last changes of the previous database may be missing.
    last_changes_warning: str = ""
    recovered: procedure.Result = field(default_factory=procedure.Result)


def open_drives(
    paths: Sequence[Path], nodes: Sequence[str]
) -> tuple[list[Directory], dict[str, str]]:
    """Lock this host's drives, and reach the hosts that run `objstore rebuild --serve`.

    Also returns the paths that are not usable drives, with the reason.
    """
    copies.refuse_original_drives(config().home, paths)
    directories, refused = open_all(paths)
    for url in nodes:
        directories += served_drives(url)
    if not directories:
        raise BackupError("No drive was found. Name the drives with --drive or --node.")
    key_file = config().nodes.key_file
    if {directory.cluster for directory in directories} != {keyfile.load(key_file).cluster}:
        raise BackupError(f"The drives belong to another store than {key_file}.")
    return directories, {str(path): reason for path, reason in refused.items()}


def restore_into(
    data: Path,
    directories: Sequence[Directory],
    *,
    to: datetime | None = None,
    backup_id: str | None = None,
    dry_run: bool = False,
    restore_access: bool = False,
    accept_gaps: bool = False,
    previous: last_changes.Previous | None = None,
    say: Callable[[str], object] = lambda text: None,
) -> Restored:
    """Make `data` the cleanly stopped data directory of the store as it was at `to`.

    Without `to`, it is rolled forward from the journal. With it, later protection is kept.
    `directories` are all drives of the store (`open_drives`), and no server may run in `data`. An
    existing directory is renamed, and only after everything else has succeeded. The last changes
    of the `previous` database are journaled first, except in a dry run.
    """
    with find_backups(opened=directories) as destination:
        entry = catalog.read(destination).choose(to, backup_id)
        assert entry.until is not None
        result = Restored(
            backup=entry.id,
            restored_to=to or entry.until,
            trash_reaches_back_to=reconcile.trash_horizon(directories),
            data_directory=data,
            warning=consequence(to, restore_access, accept_gaps=accept_gaps),
        )
        say(f"Backup {entry.id} ({entry.state}) restores to {time_text(result.restored_to)}.")
        say(describe_horizon(result))
        if previous is not None and dry_run:
            say("A dry run leaves out any changes that the database has not yet journaled.")
        elif previous is not None:
            result.last_changes_warning = last_changes.copy_to_journal(
                previous, directories, accept_gaps=accept_gaps
            )
        if dry_run and to is None:
            return result
        plan = procedure.Plan(
            cause=procedure.RESTORE,
            goes_back=to is not None,
            restores_access=restore_access,
            accepts_gaps=accept_gaps,
        )
        with recovery.recovered(
            destination,
            entry,
            lambda: None,
            to=to,
            into=None if dry_run else data,
            make_way=lambda: _keep_old(result),
        ) as connection:
            say("The database is recovered. Comparing it with the journal, drives and tiers.")
            _reconcile(connection, directories, plan, result, dry_run=dry_run)
    return result


def _reconcile(
    connection: Connection,
    directories: Sequence[Directory],
    plan: procedure.Plan,
    result: Restored,
    *,
    dry_run: bool,
) -> None:
    with procedure.refusing_damage():
        pages.verify(connection)
    procedure.migrate(connection)
    result.recovered = procedure.run(connection, directories, plan, dry_run=dry_run)
    result.outcome = result.recovered.outcome
    detail = {"to": time_text(result.restored_to)}
    connection.execute(_AUDIT, (ACTOR, result.backup, json.dumps(detail)))


def _keep_old(result: Restored) -> None:
    if strict_paths.exists(data := result.data_directory):
        stamp = clock.now().strftime("%Y%m%dT%H%M%S")
        result.old_data_directory = data.rename(f"{data}.before-restore-{stamp}")


def consequence(to: datetime | None, restore_access: bool, *, accept_gaps: bool = False) -> str:
    """What the operator should know of a restore before it."""
    if to is None:
        return ROLLS_FORWARD
    text = ACCESS_WARNING if restore_access else PROTECTION_STAYS
    return f"{text} {_EXCEPT_IN_GAPS}" if accept_gaps else text


def lock_stopped_home() -> Path:
    """Keep the store from starting until this process ends. Returns its data directory."""
    current = config()
    if "DATABASE_URL" in current.explicit and current.database.url:
        raise BackupError(
            "This host does not run the store's database. Restore on the host that does, or pass"
            " --into DIRECTORY and start your own server there."
        )
    home = Home(current.home)
    refuse_other_owner(home.database)
    home.prepare()
    home.lock()
    if DataDirectoryLock(home.database, home.sockets() / "postgresql").is_in_use():
        raise BackupError(in_use_message(home.database))
    # A link to another disk stays, and the directory behind it is replaced.
    database_path.make_renamable(home.database_entry)
    return home.database.resolve()


def refuse_other_owner(path: Path) -> None:
    """Under sudo, a command would write files that the store's own account cannot read."""
    if os.geteuid() != 0 or not strict_paths.exists(path) or (owner := path.stat().st_uid) == 0:
        return
    account = privileges.server_account()
    if account is None or owner != account.uid:
        raise BackupError(f"This store belongs to the user with id {owner}. Run this as that user.")


def describe_horizon(result: Restored) -> str:
    """How far back the drives' trash lets a restore go."""
    horizon = result.trash_reaches_back_to
    is_converted = folders.state_in(config().home) in (State.CONVERTING, State.CONVERTED)
    if horizon is None and is_converted:
        return f"The drives have purged nothing from their trash. {_CONVERTED}"
    if horizon is None:
        return (
            "The drives have purged nothing from their trash, so they have the data for any time."
        )
    text = f"The drives' trash reaches back to {time_text(horizon)}."
    if result.restored_to < horizon:
        text += " The target is earlier, so some objects may be unreadable."
    return f"{text} {_CONVERTED}" if is_converted else text
