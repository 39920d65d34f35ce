"""The runner's side of a cluster's automatic merge or rebuild, in `recovery/unattended.py`."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from time import monotonic

from objstore_core.base import backoff, notices
from objstore_core.base.config import environment
from objstore_core.base.io.files import replace_durably
from objstore_core.base.isolation import python_command
from objstore_site import locks
from objstore_site.failover.reports import read_view
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.system.installation import REPOSITORY
from objstore_site.system.marks import MARK

_FIRST_DELAY_S, _LONGEST_DELAY_S = 5.0, 60.0
_ATTEMPT_FILE = "automatic-merge.json"


def merge_lock(site: Site) -> Path:
    """The file that `objstore reconcile` locks, whoever has started it."""
    return site.directory / "reconcile.lock"


def rebuild_subject(roster: Roster) -> str:
    """The subject of the attempt to replace this epoch's damaged database."""
    return f"damage in epoch {roster.epoch}"


@dataclass(frozen=True)
class Attempt:
    """This host's last automatic merge. `subject` names the drives and their journals."""

    subject: str = ""
    is_unfinished: bool = False

    @classmethod
    def read(cls, site: Site) -> Attempt:
        """An empty attempt if none is recorded."""
        try:
            return cls(**json.loads((site.directory / _ATTEMPT_FILE).read_bytes()))
        except FileNotFoundError, ValueError, TypeError:
            return cls()

    def write(self, site: Site) -> None:
        """Record it durably."""
        replace_durably(site.directory / _ATTEMPT_FILE, json.dumps(asdict(self)) + "\n")


class MergeTrigger:
    """Starts the command, which decides whether to merge. No method waits for it."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._checks = 0
        self._due_at = 0.0

    def follow(self, is_outdated: Callable[[], bool]) -> str:
        """Call it while the signal file exists. Returns a line for the runner's log, if any."""
        site = self._site
        if not self._is_due():
            return ""
        if not is_outdated():
            (site.home.run / notices.OUTDATED_FILE).unlink(missing_ok=True)
            notices.post(site.home.path, notices.RECOVERY, None)
            self._checks = 0
            return ""
        view = read_view(site.config.home)
        if view is None or not view.roster.is_ha or view.primary != site.name:
            return ""
        self._start()
        notice = notices.read(site.home.path).get(notices.RECOVERY)
        return f"is older than the drives. {notice or 'Merging; see logs/reconcile.log.'}"

    def begin_rebuild(self) -> None:
        """Call it while the agent wants the damaged primary rebuilt."""
        if self._is_due():
            self._start()

    def end_abandoned_pause(self) -> None:
        """Call it while the cluster is paused, which it would stay if the merge was killed."""
        if self._is_due() and Attempt.read(self._site).is_unfinished:
            self._start()

    def _is_due(self) -> bool:
        if monotonic() < self._due_at or locks.is_locked(merge_lock(self._site)):
            return False
        self._checks += 1
        self._due_at = monotonic() + backoff.delay_s(self._checks, _FIRST_DELAY_S, _LONGEST_DELAY_S)
        return True

    def _start(self) -> None:
        """The process is neither a child nor marked, because the runner restarts meanwhile."""
        home = self._site.home
        command = [*python_command("objstore_site.manage"), "reconcile", "--yes", "--automatic"]
        with (home.logs / "reconcile.log").open("a") as log:
            subprocess.run(
                ["/bin/sh", "-c", '"$@" &', "sh", *command],
                env=environment({"OBJSTORE_HOME": str(home.path), MARK: ""}),
                cwd=REPOSITORY,
                stdout=log,
                stderr=log,
                start_new_session=True,
                check=False,
            )
