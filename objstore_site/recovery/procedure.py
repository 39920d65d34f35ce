"""The one way back, for a database that came from a backup, a standby or an older copy.

In one transaction, while no node runs: take the journal in, reconcile with drives and tiers, and
begin a new history. A rebuild takes the same steps with an empty database.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from urllib.parse import quote
from uuid import UUID

from django.db.migrations.loader import MigrationLoader

from objstore_core.base.config import environment
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.isolation import python_command
from objstore_features.backup import reconcile
from objstore_site.recovery import (
    closing,
    comparison,
    divergence,
    merging,
    missed_files,
    protection,
    shared_history,
)
from objstore_site.recovery.staging import Staged, staged
from objstore_site.schema import functions, newer_release
from storage_nodes.journal.format import Place
from storage_nodes.journal.rebuild import history, new_history
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.history import History
from storage_nodes.journal.rebuild.rebuilding import refuse_gaps
from storage_nodes.journal.rebuild.remote import RemoteDirectory
from storage_nodes.node.history_mark import UNREADABLE

RESTORE, STANDBY, RECONCILE = "restore", "standby", "reconcile"
# A reconcile that the store runs by itself.
AUTOMATIC = "automatic"

_GIVEN_UP = "A member's copy of the database could not be merged. Its last commits are given up."
_TWO_WRITERS = (
    "Two copies of the database have written the same journal, so its changes cannot be told apart."
    " Nothing was changed. `objstore reconcile --discard` keeps the store's database as it is, and"
    " moves unknown files to quarantine. Without a database, `objstore rebuild --accept-gaps`"
    " builds one from the files of both copies."
)
_SETTINGS = """
SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0;
SET LOCAL timezone = 'UTC'; SET LOCAL objstore.namespace_copy = 'on'
"""
_JOURNAL_STATE = "SELECT lineage, number, xid::text::bigint, id FROM journal_state"
_WAS_MERGED = """
SELECT FROM diverged_row
 WHERE operation = 'source' AND digests ->> 'lineage' = %s
   AND digests -> 'last' >= to_jsonb(%s::bigint)
"""
# An operator's recovery that the journal predates, and has no whole record of what it took back.
_MAY_HAVE_GONE_BACK = """
SELECT FROM database_history o WHERE number > 0 AND cause IN ('restore', 'reconcile')
   AND NOT EXISTS (SELECT FROM later.database_history t WHERE t.id = o.id AND t.server <> '')
   AND (NOT EXISTS (SELECT FROM diverged_row WHERE history = o.id) OR EXISTS (
        SELECT FROM diverged_row WHERE history = o.id AND digests ? 'lacks_files'))
"""
_RECORD_IS_PARTIAL = """
UPDATE merged SET content = content || '{"lacks_files": true}' WHERE op = 'source'
"""
# Consumers may have seen changes that are gone, or have missed those that were merged.
_EXPIRE_CURSORS = """
UPDATE feed_cursor SET state = 'expired', reason = 'The database was recovered.',
    generation = gen_random_uuid(), updated = now()
"""
# Log-outs and the revocation of temporary credentials are not journaled.
_END_SESSIONS = "DELETE FROM iam_session; DELETE FROM django_session; DELETE FROM namespace_token"


@dataclass(frozen=True, kw_only=True)
class Plan:
    """What the operator asked for."""

    cause: str
    # Stay at the database's own time, instead of rolling forward.
    goes_back: bool = False
    restores_access: bool = False
    accepts_gaps: bool = False
    # Give the newer data up.
    discards: bool = False

    @property
    def accepts_lost_files(self) -> bool:
        """By itself, the store only accepts that a copied journal ends early."""
        return self.accepts_gaps and self.cause != AUTOMATIC


@dataclass
class Result:
    """`merged` is None if the journal had nothing newer, and `protected` unless it goes back."""

    merged: merging.Merged | None = None
    protected: protection.Protected | None = None
    gaps: list[str] = field(default_factory=list)
    outcome: reconcile.Outcome | None = None
    # What the merge has closed, and how to reopen it.
    closed: list[str] = field(default_factory=list)


def migrate(connection: Connection) -> None:
    """Bring a database of an earlier release up to date. It must be on a Unix socket."""
    newer_release.refuse(connection)
    applied = set(connection.execute("SELECT app, name FROM django_migrations"))
    is_current = applied >= set(MigrationLoader(None).graph.leaf_nodes())
    is_current = is_current and functions.are_installed_in(connection)
    connection.commit()
    if is_current:
        return
    info = connection.info
    url = f"postgresql://{quote(info.user)}@/{quote(info.dbname)}?host={quote(info.host)}"
    command = [*python_command("objstore_site.manage"), "migrate", "--verbosity=0"]
    if subprocess.run(command, env=environment({"DATABASE_URL": url}), check=False).returncode:
        raise ConfigurationError("The recovered database could not be migrated.")


@contextmanager
def refusing_damage() -> Iterator[None]:
    """For the check before a merge, which would hide damage instead of repairing it."""
    try:
        yield
    except DatabaseDamaged as damage:
        raise ConfigurationError(
            f"The database is damaged, so nothing was merged into it. {damage} Use another backup"
            " or standby, or run `objstore rebuild` on an empty database."
        ) from None


def is_behind(connection: Connection, directories: Sequence[Directory]) -> bool:
    """Whether the drives show anything that the database lacks."""
    return bool(
        new_history.uncovered(connection, directories)
        or missed_files.find(connection, directories)
        or _newer(connection, history.find(directories))
    )


def is_needed(connection: Connection, directories: Sequence[Directory], plan: Plan) -> bool:
    """Raises `ConfigurationError` if these drives cannot end the refusal of requests."""
    if plan.cause == STANDBY or is_behind(connection, directories):
        return True
    [(is_outdated,)] = connection.execute("SELECT history_is_outdated()")
    if is_outdated and not plan.discards:
        raise ConfigurationError(
            "The drives that have newer data are not among those that were found. Nothing was"
            " changed. Include them or, if they are lost, run `objstore reconcile --discard` to"
            " serve without their revocations and locks."
        )
    local = [one for one in directories if not isinstance(one, RemoteDirectory)]
    return (
        bool(is_outdated)
        or comparison.has_known_losses(connection)
        or comparison.database_has_more(connection, local)
    )


def run(
    connection: Connection, directories: Sequence[Directory], plan: Plan, *, dry_run: bool = False
) -> Result:
    """Raises `ConfigurationError`, and changes nothing, if that would lose what was not accepted.

    A dry run stops before the drives' shards are looked at.
    """
    result = Result()
    with connection.transaction(force_rollback=dry_run):
        connection.execute(_SETTINGS)
        journal = None if plan.discards else _choose(connection, directories, plan)
        missed = {} if plan.discards else missed_files.lineages_to_merge(connection, directories)
        stage = None if journal is None else _take_in(connection, journal, plan, result)
        others = _left_ahead(connection, directories, journal, plan)
        accepted = [one for one in directories if one not in others]
        missed = {one: lineage for one, lineage in missed.items() if one in accepted}
        waiting, unreadable = _still_missed(directories, missed, journal)
        if not plan.discards:
            result.gaps += [*_unmerged_marks(connection, accepted, journal, plan), *unreadable]
            refuse_gaps(result.gaps, plan.accepts_gaps)
            refuse_gaps(unreadable, plan.accepts_lost_files)
        if dry_run:
            return result
        unmerged = new_history.uncovered(connection, accepted)
        gives_up = plan.discards or result.gaps or unmerged
        lacks_files = bool(result.gaps) and new_history.lacks_journal_files(
            connection, directories, journal
        )
        notes = new_history.begin_history(
            connection,
            directories,
            plan.cause,
            journal,
            left_ahead=others,
            lacks_files=lacks_files,
            with_missed_files=waiting,
        )
        if any(mark.position == UNREADABLE for mark in unmerged.values()):
            notes = [*notes, _GIVEN_UP]
        if journal is not None:
            if plan.goes_back and lacks_files:
                connection.execute(_RECORD_IS_PARTIAL)
            divergence.remember_merge(connection)
        connection.execute("SELECT repeat_recovered_deletes()")  # a closed bucket would take none
        if stage:
            result.closed = _close_for_review(stage, plan)
        connection.execute(_EXPIRE_CURSORS)
        if not plan.restores_access:
            connection.execute(_END_SESSIONS)
        result.outcome = reconcile.reconcile(
            connection,
            directories,
            quarantine=bool(gives_up),
            may_pause=plan.cause == RESTORE or plan.goes_back,
        )
        result.outcome.notes += notes
    return result


def _unmerged_marks(
    connection: Connection, directories: Sequence[Directory], journal: History | None, plan: Plan
) -> list[str]:
    """The gaps that the marks show. A reconcile gives another copy's changes up only on request."""
    rivals = new_history.rival_writers(connection, directories, journal)
    if rivals and plan.cause in (RECONCILE, AUTOMATIC):
        raise ConfigurationError(_TWO_WRITERS)
    return rivals + new_history.missing_journal(connection, directories, journal)


def _close_for_review(stage: Staged, plan: Plan) -> list[str]:
    """An operator who runs a merge reviews its collisions, but a doubtful grant must not work."""
    found, rights = stage.doubts, stage.doubtful_rights
    if plan.cause == AUTOMATIC:
        found, rights = stage.conflicts + found, stage.disputed_rights + rights
    return closing.close(stage.connection, found, rights) if found or rights else []


def _left_ahead(
    connection: Connection, directories: Sequence[Directory], merged: History | None, plan: Plan
) -> list[Directory]:
    """The marks of other histories remain; only a merge of their own may accept them."""
    others = [] if plan.discards else _of_other_histories(connection, directories, merged)
    if plan.cause == AUTOMATIC:
        marks = new_history.uncovered(connection, directories)
        others += [one for one, mark in marks.items() if mark.position == UNREADABLE]
    return others


def _take_in(connection: Connection, journal: History, plan: Plan, result: Result) -> Staged:
    if journal.is_mixed:
        raise ConfigurationError(_TWO_WRITERS)
    result.gaps += journal.gaps
    refuse_gaps(result.gaps, plan.accepts_lost_files)
    with staged(connection, journal) as stage:
        if plan.goes_back and plan.cause == RECONCILE and divergence.own_histories(stage):
            raise ConfigurationError(
                "The store has run on this database since it was restored, so the journal's access"
                " rules may be older than its own. Nothing was changed. Restore the database"
                " again, and run this before you start the store."
            )
        if plan.cause == AUTOMATIC and connection.execute(_MAY_HAVE_GONE_BACK).rowcount:
            raise ConfigurationError(
                "A drive has changes from before the last restore, which may have taken them back"
                " on purpose. Nothing was changed. Without an option, `objstore reconcile` applies"
                " them, including deletes. --discard leaves them out, including revocations and"
                " locks."
            )
        if plan.goes_back:
            result.protected = protection.keep(stage, keeps_access=not plan.restores_access)
        else:
            doubts = shared_history.undecidable(stage, is_accepted=plan.accepts_lost_files)
            result.merged = merging.merge(stage, keeps_both=plan.cause == AUTOMATIC)
            result.merged.conflicts += doubts
    return stage


def _choose(connection: Connection, directories: Sequence[Directory], plan: Plan) -> History | None:
    """The newest journal if the database lacks part of it, or that of a drive that is ahead."""
    newest = history.find(directories, longest=plan.goes_back)
    ahead = _ahead(connection, directories)
    has_state = connection.execute(_JOURNAL_STATE).fetchone() is not None
    is_wanted = _newer(connection, newest) or (not has_state and (ahead or plan.goes_back))
    if plan.goes_back or newest is None:
        return newest if is_wanted else None
    if is_wanted and (has_state or not _was_merged(connection, newest)):
        return _without_waiting_files(connection, directories, newest)
    missed = missed_files.lineages_to_merge(connection, directories)
    for lineage in dict.fromkeys([*ahead.values(), *missed.values()]):
        if found := _unless_own(connection, directories, lineage):
            return found
    return newest if is_wanted else None


def _was_merged(connection: Connection, journal: History) -> bool:
    return bool(connection.execute(_WAS_MERGED, (str(journal.lineage), journal.last.xid)).rowcount)


def _without_waiting_files(
    connection: Connection, directories: Sequence[Directory], journal: History
) -> History:
    """Another history's later files are no gap in this one if they get a merge of their own."""
    if not journal.gaps:
        return journal
    later = {
        lineage
        for one in directories
        for name, lineage in history.lineages(one).items()
        if name.number > journal.snapshot.name.number
    }
    ahead = _ahead(connection, directories)
    waiting = {ahead[one] for one in _of_other_histories(connection, directories, journal)}
    if later - waiting - {journal.lineage}:
        return journal
    return history.find(directories, lineage=journal.lineage) or journal


def _unless_own(
    connection: Connection, directories: Sequence[Directory], lineage: UUID | None
) -> History | None:
    """The journal of that lineage, unless it is the database's own and has nothing else."""
    found = history.find(directories, lineage=lineage) if lineage else None
    is_own = any(row[0] == lineage for row in connection.execute(_JOURNAL_STATE))
    if found is None or not is_own or _newer(connection, found) or found.is_mixed:
        return found
    return found if comparison.ends_with_foreign_change(connection, found) else None


def _newer(connection: Connection, journal: History | None) -> bool:
    state = connection.execute(_JOURNAL_STATE).fetchone()
    if journal is None or state is None:
        return False
    lineage, number, *reached = state
    if journal.lineage == lineage:
        return journal.last > Place(*reached) or journal.snapshot.name.number > number
    return bool(journal.snapshot.name.number > number)


def _ahead(
    connection: Connection, directories: Sequence[Directory]
) -> dict[Directory, UUID | None]:
    """The drives with newer data, each with the journal that has its metadata, if that is known."""
    ahead = {
        one: mark.lineage for one, mark in new_history.uncovered(connection, directories).items()
    }
    missed = missed_files.lineages_to_merge(connection, directories)
    return ahead | {one: lineage for one, lineage in missed.items() if not ahead.get(one)}


def _still_missed(
    directories: Sequence[Directory],
    missed: Mapping[Directory, UUID | None],
    merged: History | None,
) -> tuple[list[Directory], list[str]]:
    """The drives whose missed files need a merge of their own, and the gaps where none can."""
    left = {one: of for one, of in missed.items() if merged is None or of != merged.lineage}
    readable = {of for of in set(left.values()) if of and history.find(directories, lineage=of)}
    gaps = [
        f"{one.path} has journal files that cannot be read, or whose snapshot is missing"
        for one, of in left.items()
        if of not in readable
    ]
    return [one for one, of in left.items() if of in readable], gaps


def _of_other_histories(
    connection: Connection, directories: Sequence[Directory], merged: History | None
) -> list[Directory]:
    """The drives that are ahead with a journal that was not merged in this run, but can be."""
    ahead = _ahead(connection, directories)
    lineages = set(ahead.values()) - {merged and merged.lineage}
    readable = {one for one in lineages if _unless_own(connection, directories, one)}
    return [directory for directory, lineage in ahead.items() if lineage in readable]
