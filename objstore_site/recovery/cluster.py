"""Restoring a backup as the database of a whole cluster, by way of `cluster recover`."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from objstore_core.base.errors import BackupError
from objstore_core.base.isolation import python_command
from objstore_features.backup import catalog
from objstore_features.backup.destinations.opening import find_backups
from objstore_site.failover.site import Site
from objstore_site.recovery.lost_database import Survey
from objstore_site.recovery.restore import Restored
from storage_nodes.node import trash

# The database was restored, but the data of some objects was not found.
DAMAGE_FOUND = 3


@dataclass(kw_only=True)
class FromBackup:
    """A source for `recover`, which keeps the report of the restore."""

    to: datetime | None = None
    backup_id: str | None = None
    # Hosts that run `objstore rebuild --serve` instead of `objstore run`.
    served: Sequence[str] = ()
    as_json: bool = False
    report: str = ""
    found_damage: bool = False

    def preview(self, survey: Survey, paths: Sequence[Path]) -> Restored:
        """Choose the backup while the hosts still serve. Only this host's trash is considered."""
        with find_backups(paths, [*survey.node_urls(only_serving=True), *self.served]) as found:
            entry = catalog.read(found).choose(self.to, self.backup_id)
        assert entry.until is not None
        purged = max(filter(None, map(trash.purged_until, paths)), default=None)
        return Restored(
            backup=entry.id,
            restored_to=self.to or entry.until,
            trash_reaches_back_to=datetime.fromtimestamp(purged, UTC) if purged else None,
            data_directory=survey.site.home.database,
        )

    def __call__(self, site: Site, nodes: Sequence[str]) -> None:
        """In a process of its own, whose locks on the drives end before the hosts start again."""
        command = [*python_command("objstore_site.manage"), "backup", "restore"]
        command.append(f"--into={site.home.database}")
        command += [f"--node={node}" for node in [*nodes, *self.served]]
        command += [f"--to={self.to.isoformat()}"] if self.to else []
        command += [f"--backup={self.backup_id}"] if self.backup_id else []
        command += ["--json"] if self.as_json else []
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        if done.returncode not in (0, DAMAGE_FOUND):
            raise BackupError("The restore failed; the cluster is as it was.")
        self.report, self.found_damage = done.stdout.strip(), done.returncode == DAMAGE_FOUND
