"""Starts a program other than one of the store's own modules as a child of the runner."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.config import environment
from objstore_site.system import privileges
from objstore_site.system.marks import MARK

# What Python needs to find the same packages as the runner.
_INHERITED = ("PYTHONPATH", "PYTHONHOME", "PYTHONUSERBASE", "LD_LIBRARY_PATH")


@dataclass(frozen=True, kw_only=True)
class Program:
    """A `Starter`. With an `account`, `reached` are the files that the program must get at."""

    home: Path
    account: privileges.Account | None = None
    reached: tuple[Path, ...] = ()
    at_parents_death: signal.Signals = signal.SIGTERM

    def start(self, command: Sequence[str], log: Path) -> subprocess.Popen[bytes]:
        # A user's ETCD_*, PATRONI_* and PG* variables must not change the servers.
        inherited = {name: value for name, value in environment().items() if name in _INHERITED}
        own = {"OBJSTORE_HOME": str(self.home), MARK: str(self.home)}
        with log.open("ab") as output:
            return subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd="/",
                env={"LC_ALL": "C", "PYTHONUTF8": "1", "PATH": os.defpath, **inherited, **own},
                start_new_session=True,
                preexec_fn=privileges.becoming(
                    self.account, list(self.reached), at_parents_death=self.at_parents_death
                ),
            )
