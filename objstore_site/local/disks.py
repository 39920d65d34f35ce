"""What the runner checks of its disks, before a start and while the store runs."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from pathlib import Path

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_site.home import location
from objstore_site.home.directory import Home
from objstore_site.home.drives import all_drives, remembered_drives
from objstore_site.startup import copies, missing_home, repairs
from objstore_site.startup.watching import Watcher
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import RestartNeeded
from storage_nodes.volumes import probe, system_disk

_POLL_S = 2.0
_NO_DRIVE = notices.Notice(
    "None of the store's drives is available, so it serves no requests.",
    "Mount them. If they are lost, run `objstore drive replace DRIVE` for each.",
    is_critical=True,
)


def refuse_unsafe_start(config: Config, given: Sequence[Path]) -> None:
    """Before anything is written: a copy on the original's drives, or a home that is missing."""
    copies.refuse_shared_servers(config)
    recorded = [path for path in all_drives(config.home, given) if path not in given]
    used = copies.own_drives(config.home, given)
    missing_home.check(config, used + copies.own_drives(config.home, recorded, are_recorded=True))


class Disks:
    """The disks of a locked home. `given` are the drive paths on the command line."""

    def __init__(self, config: Config, given: Sequence[Path], terminal: Terminal) -> None:
        self._config, self._given, self._terminal = config, given, terminal
        self._recorded = location.read(config.home)
        self._at_start: set[Path] = set()
        self.watcher = Watcher(config)

    def prepare(self) -> None:
        """Follow a move, repair what a copy changed, and warn before anything is formatted."""
        home = self._config.home
        if relocation := copies.settle(home, self._given):
            self._terminal.say(relocation)
        self._at_start = self._present()
        repairs.repair(Home(home), list(self._at_start))
        known = remembered_drives(home)
        for path in probe.responsive(self._given or known):
            # A known drive that is missing is not created again.
            if (path not in known or path.is_dir()) and (warning := system_disk.warning(path)):
                self._terminal.say(warning)

    def require_a_drive(self, keep_servers: Callable[[], None]) -> None:
        """If an existing store started without any, wait for one and raise `RestartNeeded`.

        Nothing could be read meanwhile, and nothing would show that the database is current.
        """
        if self._at_start or self._recorded is None or self._recorded.has_other_hosts:
            return
        notices.post(self._config.home, notices.RECOVERY, _NO_DRIVE)
        self._terminal.complain(str(_NO_DRIVE))
        while not self._present():
            keep_servers()
            time.sleep(_POLL_S)
        raise RestartNeeded

    def has_new_drives(self) -> bool:
        """Whether a drive is present that the start could not compare with the database."""
        return bool(self._present() - self._at_start)

    def _present(self) -> set[Path]:
        responsive = probe.responsive(all_drives(self._config.home, self._given))
        return set(location.formatted(responsive, self._config.nodes.key_file))
