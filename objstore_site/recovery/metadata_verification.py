"""The part of `objstore cluster verify` that checks the database and the journal."""

from __future__ import annotations

from dataclasses import dataclass, field

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.jobs.step import NotYet
from storage_nodes.journal.checking.findings import JournalUnreachable
from workers.handlers.integrity.scrub_metadata import scrub


@dataclass(frozen=True)
class Verification:
    """The fields are those of `metadata` in `--json`. `problem` fails the verification."""

    compared: bool = False
    damaged: bool = False
    problem: str = ""
    repairs: list[str] = field(default_factory=list)

    def lines(self) -> list[str]:
        """The text for people."""
        if self.problem or self.compared:
            return [*self.repairs, self.problem or "The database matches the journal."]
        return [*self.repairs, "The database's pages are intact. The journal has no snapshot yet."]


def verify(*, repair: bool) -> Verification:
    """Check now, without a throttle."""
    try:
        outcome = scrub(repair=repair)
    except DatabaseDamaged as damage:
        return Verification(damaged=True, problem=f"The database is damaged. {damage}")
    except (JournalUnreachable, NotYet) as error:
        return Verification(problem=f"The database was not compared with the journal. {error}")
    if outcome.journal_problem and outcome.has_snapshot:
        queued = " A new snapshot is queued." if repair else ""
        return Verification(problem=outcome.journal_problem + queued, repairs=outcome.repairs)
    return Verification(compared=not outcome.journal_problem, repairs=outcome.repairs)
