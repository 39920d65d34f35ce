"""The database of a cluster made anew, from its drives' directories alone.

Here: the order of things, in one transaction: all or nothing. Not here: the steps themselves
(`directories`, `history`, `tables`, `shards`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

import psycopg

from objstore_core.base.clock import monotonic
from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import ConfigurationError, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.wording import counted
from objstore_core.tenants.keyring import keyring
from storage_nodes.journal.rebuild import (
    directories,
    history,
    new_history,
    pauses,
    tables,
    uncopied,
)
from storage_nodes.journal.rebuild.keys import adopt_key, keep_cluster
from storage_nodes.journal.rebuild.remote import RemoteHost
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.shards import Reconciler
from storage_nodes.node import keyfile

# Runs in the rebuild's transaction once the tables are filled, while the journal is still staged.
Finisher = Callable[[tables.Connection, history.History, Report], None]

# Earlier releases did not journal the clock, so the time of their last change stands in.
_SEED_CLOCK = """
INSERT INTO clock_state (id, seen, jumps) VALUES (1, %s, '[]') ON CONFLICT DO NOTHING
"""
_ONE_SECRET = "SELECT id, secret FROM access_key ORDER BY id LIMIT 1"


def rebuild(
    url: str,
    paths: Sequence[Path],
    *,
    accept_gaps: bool = False,
    without_keys: bool = False,
    nodes: Sequence[str] = (),
    finishers: Sequence[Finisher] = (),
    progress: Callable[[str], None] = lambda _: None,
    held_since: datetime | None = None,
) -> Report:
    """Fill the empty database at `url`; ConfigurationError says why nothing was done.

    Access keys are left out on request: nobody opens them when the master key is lost.
    `held_since` is for a whole copy that was made under a hold; see `uncopied`.
    """
    report = Report()
    started = monotonic()
    found = _open_drives(paths, nodes, report)
    held_since = None if report.directories_refused else held_since
    told = history.find(found)
    if told is None:
        raise ConfigurationError(
            f"No complete snapshot of the journal was found on {counted(len(found), 'drive')}."
        )
    report.snapshot = str(told.snapshot.name)
    report.segments_of_changes = len(told.segments)
    report.gaps, report.damaged_journal_files = told.gaps, told.damaged
    if told.is_mixed:
        told.gaps.append("two copies of the database have written to it")
    refuse_gaps(told.gaps, accept_gaps)
    if made := keep_cluster(config().nodes.key_file, report.cluster):
        report.notes.append(made)
    with conninfo.connect(replace(config().database, url=url), "objstore rebuild") as connection:
        lacks_files = _fill(connection, told, found, report, accept_gaps, progress, held_since)
        progress("saving the database")
        report.notes += new_history.begin_history(
            connection, found, "rebuild", told, lacks_files=lacks_files
        )
        for finish in finishers:
            finish(connection, told, report)
        connection.execute("SELECT repeat_recovered_deletes()")
        if (adopted := adopt_key(connection, config().nodes.key_file)) and not made:
            report.notes.append(adopted)
        if without_keys:
            connection.execute("DELETE FROM access_key")
        report.secrets = _secrets(connection)
    report.seconds = round(monotonic() - started, 3)
    report.objects_per_s = round(report.rows["version"] / max(report.seconds, 0.001), 1)
    return report.shortened()


def _open_drives(
    paths: Sequence[Path], nodes: Sequence[str], report: Report
) -> list[directories.Directory]:
    """Raises `ConfigurationError` unless there are some, all of one cluster."""
    found, refused = directories.open_all(paths)
    for node in dict.fromkeys(nodes):
        found += RemoteHost(node, keyfile.load(config().nodes.key_file).secret).directories()
    if len({one.cluster for one in found}) > 1:
        raise ConfigurationError("The hosts' drives belong to different clusters.")
    report.directories_refused = [f"{path}: {why}" for path, why in refused.items()]
    if not found:
        raise ConfigurationError(
            "No drive was found: "
            + ("; ".join(report.directories_refused) or "no paths were given")
        )
    report.cluster, report.drives_found = str(found[0].cluster), len(found)
    return found


def refuse_gaps(gaps: Sequence[str], are_accepted: bool) -> None:
    """Raises `ConfigurationError` unless the operator has accepted the loss."""
    if gaps and not are_accepted:
        raise ConfigurationError(
            f"The journal has gaps: {'; '.join(gaps)}. Attach the missing drives, or accept"
            " the loss with --accept-gaps."
        )


def _fill(
    connection: psycopg.Connection[tuple[Any, ...]],
    told: history.History,
    found: list[directories.Directory],
    report: Report,
    accept_gaps: bool,
    progress: Callable[[str], None],
    held_since: datetime | None,
) -> bool:
    """Returns whether absent drives may have files that the journal lacks."""

    def leave_out_uncopied() -> None:
        if held_since:
            directories.survey(found)
            uncopied.leave_out(connection, found, held_since, report)

    # Large sorts and index builds; this connection alone.
    connection.execute("SET LOCAL work_mem = '128MB'")
    connection.execute("SET LOCAL temp_buffers = '64MB'")
    tables.refuse_unless_empty(connection)
    tables.fill(connection, told, report, progress, leave_out_uncopied)
    connection.execute("SELECT ledger_recount(), reset_digests(), resume_access_epoch()")
    new_history.record_position(connection, told)
    report.gaps += new_history.missing_journal(connection, found, told)
    report.gaps += new_history.rival_writers(connection, found, told)
    refuse_gaps(report.gaps, accept_gaps)
    lacks_files = new_history.lacks_journal_files(connection, found, told)
    connection.execute(_SEED_CLOCK, [report.reached])
    pauses.restore(connection, report)
    progress("comparing the segments with the drives")
    if not held_since:
        directories.survey(found)
    reconciler = Reconciler(connection, found, report)
    reconciler.run(datetime.fromisoformat(str(told.about["at"])))
    tables.raise_epochs(connection, reconciler.newest_epoch)
    return lacks_files


def _secrets(connection: psycopg.Connection[tuple[Any, ...]]) -> str:
    """Whether the access keys' secrets can be opened here."""
    row = connection.execute(_ONE_SECRET).fetchone()
    if row is None:
        return "there are no access keys"
    key_file = config().crypto.master_key_file
    if not strict_paths.exists(key_file):
        return (
            f"sealed: put the master key back at {key_file}, or begin again with --without-keys"
            " and an empty database"
        )
    try:
        keyring().open(bytes(row[1]), row[0])
    except StoreError, ValueError:
        return f"sealed under another master key than {key_file}: bring the right one"
    return "open with this home's master key"
