"""Decides from PostgreSQL's log when its pages should be checked."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from time import monotonic

from objstore_core.base import notices
from objstore_core.base.db.damage import is_damage, is_suspicious
from objstore_core.base.io import strict_paths
from objstore_site.embedded import postgres_failure
from objstore_site.home.directory import Home

_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 2.0, 600.0


class Suspicion:
    """Follows the logs from their present end."""

    def __init__(self, home: Home, *logs: Path) -> None:
        self._home = home
        self._offsets = {log: log.stat().st_size if strict_paths.exists(log) else 0 for log in logs}
        self._is_suspect = False
        self._pause_s, self._not_before = _FIRST_PAUSE_S, 0.0

    def read_logs(self, *, is_checking: bool) -> None:
        """Corruption calls for a whole check, unless a check has met it in a damaged index."""
        for log, offset in self._offsets.items():
            with suppress(OSError):
                errors, self._offsets[log] = postgres_failure.new_errors(log, offset)
                self._is_suspect |= any(is_suspicious(*error) for error in errors)
                if not is_checking and any(is_damage(*error) for error in errors):
                    notices.signal_damage(self._home.path)

    def take(self) -> bool:
        """Whether the caller must begin a check now."""
        is_wanted = self._is_suspect or strict_paths.exists(self._home.run / notices.DAMAGE_FILE)
        if not is_wanted or monotonic() < self._not_before:
            return False
        self._is_suspect = False
        return True

    def back_off(self) -> None:
        """An error that keeps coming for another reason must not keep the check running."""
        was_quiet = monotonic() > self._not_before + _LONGEST_PAUSE_S
        self._pause_s = _FIRST_PAUSE_S if was_quiet else min(2 * self._pause_s, _LONGEST_PAUSE_S)
        self._not_before = monotonic() + self._pause_s
