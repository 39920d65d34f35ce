"""This host's PostgreSQL programs, as `objstore_features.backup.postgres.programs` asks for
them.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from pathlib import Path

from objstore_core.base.errors import BackupUnavailable
from objstore_core.base.io import strict_paths
from objstore_site.embedded import programs
from objstore_site.system import privileges


class LocalInstallation:
    def directory(self, major: int) -> Path:
        try:
            return programs.postgresql(major)
        except RuntimeError:
            raise BackupUnavailable(
                f"This host lacks the programs of PostgreSQL {major}. On Debian, install"
                f" postgresql-{major}."
            ) from None

    def hand_over(self, path: Path) -> None:
        account = privileges.server_account()
        if account is not None:
            for each in (path, *strict_paths.descendants(path)):
                os.lchown(each, account.uid, account.gid)

    def as_client(self) -> Callable[[], None]:
        return privileges.dying_with(os.getpid(), signal.SIGKILL)

    def as_server(self, reached: list[Path]) -> Callable[[], None]:
        account = privileges.server_account()
        return privileges.becoming(account, reached, at_parents_death=signal.SIGQUIT)
