"""Checks the database and the journal's files, and makes the repairs that need no restart."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import JOURNAL, SCRUB_METADATA
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import GiveUp, NotYet, Step
from storage_nodes.journal.checking import copies, database, standby
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.checking.sources import Nodes
from workers.helpers.storage import storage
from workers.runtime.context import Context
from workers.runtime.pacing import DutyCycle
from workers.runtime.registry import handles

SHARE_OF_TIME = 0.25
_AGAIN_AFTER_S = 120.0


@handles(SCRUB_METADATA)
def scrub_metadata(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One whole check. It cannot resume, because it needs one view of the database."""
    try:
        scrub(DutyCycle(SHARE_OF_TIME, context))
    except JournalUnreachable as error:
        raise NotYet(str(error), after_s=_AGAIN_AFTER_S) from error
    except DatabaseDamaged as error:
        if context.detail.get("full"):  # a failed slot would keep the later ones from running
            raise GiveUp(f"The database is damaged. {error}") from error
    yield Step(done=1, total=1)


def scrub(pace: database.Pace = lambda: None, *, repair: bool = True) -> database.Outcome:
    """Raises `DatabaseDamaged` or `JournalUnreachable`."""
    source = Nodes(storage().stores)
    outcome = database.check(source, pace=pace, repair=repair)
    first = statements.one("SELECT snapshot FROM journal_state")
    renewed = []
    for name, bad, good in copies.bad_copies(source, first, pace) if first else ():
        for drive in sorted(bad):
            text = f"The journal file {name} on drive {drive}"
            if repair and copies.renew(source.stores, name, good, drive):
                renewed.append(f"{text} was damaged, and has been copied again.")
            else:
                outcome.journal_problem = f"{text} is damaged."
    if repair:
        with database.connect() as writer:
            database.report_repairs(writer, renewed)
            if outcome.journal_problem and outcome.has_snapshot:
                database.renew_journal(writer)
        enqueue(JOURNAL, "tend")  # replaces the copies that are missing
    outcome.repairs += renewed
    return outcome


def scrub_standby(connect: Callable[[], Connection]) -> None:
    """The same checks on a standby, without repairs. Raises `DatabaseDamaged`."""
    with database.connect() as primary:
        # This limits how long a frozen host holds vacuum.
        primary.execute("SET idle_in_transaction_session_timeout = '1h'")
        standby.check(primary, connect, Nodes(storage().stores), DutyCycle(SHARE_OF_TIME))
