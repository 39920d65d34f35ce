"""Finds the journal files of returned drives that a recovery went ahead without."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from storage_nodes.cluster.marking import is_unknown
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import Directory

_IN_DOUBT = """
SELECT d.uuid, c.journal_number FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
 WHERE c.state <> 'covered' AND c.journal_number IS NOT NULL
"""
# A history records the lineage that the database had when it began. Merged ones have number 0.
_OWN_LINEAGES = """
SELECT lineage, true FROM journal_state
UNION SELECT lineage, number > (SELECT max(number) FROM database_history WHERE cause <> 'start')
  FROM database_history WHERE lineage IS NOT NULL AND number > 0
"""


@dataclass(frozen=True)
class Missed:
    """`lineage` is None if all of the files are damaged, or the drive cannot list them."""

    lineage: UUID | None
    # Another database has marked the drive since, so its later journal accounts for these files.
    # Merging them after that journal would bring back what it has deleted.
    is_superseded: bool = False


def find(connection: Connection, directories: Sequence[Directory]) -> dict[Directory, Missed]:
    """The drives that have such files."""
    known: dict[UUID, int] = dict(connection.execute(_IN_DOUBT).fetchall())
    unknown = {
        one: sorted(name for name in one.journal() if is_unknown(name, known[one.drive]))
        for one in directories
        if one.drive in known
    }
    found = {one: Missed(None) for one in unknown if not one.can_list_journal()}
    if not any(unknown.values()):
        return found
    lineages = {name: of for one in directories for name, of in history.lineages(one).items()}
    last_numbers = {lineages[name]: name.number for name in sorted(lineages)}
    rows = connection.execute(_OWN_LINEAGES).fetchall()
    own = {lineage for lineage, _ in rows}
    since_recovery = {lineage for lineage, is_since in rows if is_since}
    for directory, names in unknown.items():
        if not (missed := [name for name in names if lineages.get(name) not in since_recovery]):
            continue
        lineage = next(filter(None, map(lineages.get, reversed(missed))), None)
        marked = mark.lineage if (mark := directory.mark()) else None
        is_superseded = (
            marked is not None
            and marked not in (lineage, *own)
            and last_numbers.get(marked, 0) > missed[-1].number
            and history.find(directories, lineage=marked) is not None
        )
        found[directory] = Missed(lineage, is_superseded)
    return found


def lineages_to_merge(
    connection: Connection, directories: Sequence[Directory]
) -> dict[Directory, UUID | None]:
    """The drives whose missed files no later journal accounts for, and the lineage of those."""
    found = find(connection, directories)
    return {one: missed.lineage for one, missed in found.items() if not missed.is_superseded}
