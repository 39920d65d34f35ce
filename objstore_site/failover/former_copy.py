"""The database that a host still has from before a recovery, which may lack its last commits.

Until this host's node starts, its drives hold collection. So the runner first has the copy compared
with the primary, by `stranded_check.py`, and only then sets it aside.
"""

from __future__ import annotations

import psycopg

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.failover import clones, data_directory
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.failover.stranded import CHECK, Step
from objstore_site.home import database_path
from objstore_site.supervision.child import Child
from objstore_site.supervision.interpreter import Starter

# Nothing shows that for a host without drives.
_MISSED_THE_RECOVERY = """
SELECT coalesce(bool_or(coalesce(c.state, 'covered') <> 'covered'), true)
  FROM drive d JOIN node n ON n.id = d.node_id LEFT JOIN drive_coverage c ON c.drive_id = d.id
 WHERE n.name = %s AND d.state <> 'removed'
"""


class FormerCopy:
    def __init__(self, site: Site, roster: Roster, starter: Starter) -> None:
        self._site = site
        log = site.home.logs / "comparison.log"
        self._check = Child("comparison", [CHECK, Step.FORMER_COPY], starter, log, 0)
        self._failure = ""
        self.exists = _exists(site, roster)

    def note_pause(self) -> None:
        """After a recovery in which this host takes part, its drives no longer show its absence."""
        if self.exists:
            replace_durably(self._site.awaited_file, "")

    def waiting_for(self, primary: psycopg.Connection) -> str:
        """Take the next step. Returns what the start waits for; empty once the copy is aside."""
        if not self.exists:
            return ""
        site, check = self._site, self._check
        if check.death():
            self._failure = f": {check.last_words()}"
        if check.is_due() if check.started_at else self._may_have_more(primary):
            check.start()
        if check.started_at and check.exit_code != 0:
            return f"the comparison of this host's former database with the primary{self._failure}"
        self.stop()
        data_directory.set_aside(site)
        site.awaited_file.unlink(missing_ok=True)
        self.exists = False
        return ""

    def stop(self) -> None:
        self._check.ask_to_stop()
        self._check.finish(within_s=5)

    def _may_have_more(self, primary: psycopg.Connection) -> bool:
        try:
            [(was_absent,)] = primary.execute(_MISSED_THE_RECOVERY, [self._site.name])
        except psycopg.errors.UndefinedTable:  # a release without history marks
            return False
        return bool(was_absent) or strict_paths.exists(self._site.awaited_file)


def is_in_place(site: Site, roster: Roster) -> bool:
    """Whether the data directory still holds a former copy."""
    return _has_former_epoch(site, roster) and data_directory.has_database(site)


def _has_former_epoch(site: Site, roster: Roster) -> bool:
    if not roster.epoch or roster.anchor == site.name:
        return False
    # A host that has run etcd in this epoch may be needed to elect the primary.
    return data_directory.epoch(site) != roster.epoch and not strict_paths.exists(
        site.etcd_data(roster)
    )


def _exists(site: Site, roster: Roster) -> bool:
    if not _has_former_epoch(site, roster):
        return False
    if not roster.recovering:
        database_path.finish_move(site.home.database_entry)
        clones.finish_swap(site)
        data_directory.undo_replacement(site)
    return data_directory.has_database(site)
