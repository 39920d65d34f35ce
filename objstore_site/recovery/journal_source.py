"""Every place in which a member's copy of the database can find its journal."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from objstore_core.base.db.conninfo import Connection
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files
from storage_nodes.journal.checking import sources
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.rebuild.directories import Directory

_OTHER_DRIVES = """
SELECT d.id, n.name FROM drive d JOIN node n ON n.id = d.node_id
 WHERE d.state <> 'removed' AND d.id <> ALL (%s) AND d.uuid <> ALL (%s) ORDER BY d.id
"""


class AllDrives:
    """A `sources.Source` of the running nodes and of `own` drives, which no node serves.

    It is complete only if no drive is absent. The `own` drives have negative numbers.
    """

    def __init__(self, primary: Connection, stores: files.Stores, own: Sequence[Directory]) -> None:
        self.served, self._own = sources.Nodes(stores), sources.Directories(own)
        found = primary.execute(_OTHER_DRIVES, [list(stores), [one.drive for one in own]])
        # Each with the name of its node.
        self.absent: dict[int, str] = dict(found.fetchall())
        self.is_complete = not self.absent

    def list(self) -> dict[JournalName, set[int]]:
        found = self.served.list()
        self.is_complete = self.served.is_complete and not self.absent
        for name, numbers in self._own.list().items():
            found.setdefault(name, set()).update(~number for number in numbers)
        return found

    def read(self, name: JournalName, drive: int) -> Iterator[tuple[int, bytes]]:
        return self._own.read(name, ~drive) if drive < 0 else self.served.read(name, drive)

    def unreachable(self) -> JournalUnreachable:
        """The error for a journal that was not found, although the search was incomplete."""
        named = ", ".join(f"drive {drive} of {node}" for drive, node in self.absent.items())
        drives = named or "a drive that does not answer"
        return JournalUnreachable(
            f"The journal that this copy needs for a merge may be on {drives}. Start the missing"
            " hosts, or remove them or their drives if they are lost."
        )
