"""A dictionary that moves to a temporary file once it is large."""

from __future__ import annotations

import errno
import marshal
import tempfile
from importlib import import_module
from pathlib import Path
from typing import Any

MEMORY_BYTES = 8 << 20
_ENTRY_OVERHEAD_BYTES = 150
_PREPARE = """
PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE;
CREATE TABLE entry (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID
"""


class ScratchMap:
    """Maps strings to copies of JSON values. A missing key gives None."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._recent: dict[str, bytes] = {}
        self._size_bytes = 0
        self._file: Any = None

    def __getitem__(self, key: str) -> Any:
        value = self._recent.get(key)
        if value is None and self._file is not None:
            row = self._file.execute("SELECT value FROM entry WHERE key = ?", (key,)).fetchone()
            value = row and row[0]
        return None if value is None else marshal.loads(value)

    def __setitem__(self, key: str, value: Any) -> None:
        self._recent[key] = encoded = marshal.dumps(value)
        self._size_bytes += len(key) + len(encoded) + _ENTRY_OVERHEAD_BYTES
        if self._size_bytes > MEMORY_BYTES:
            self._spill()

    def close(self) -> None:
        """Free the file, which has no name."""
        if self._file is not None:
            self._file.close()

    def _spill(self) -> None:
        sqlite = import_module("sqlite3")
        try:
            if self._file is None:
                self._directory.mkdir(parents=True, exist_ok=True)
                with tempfile.NamedTemporaryFile(dir=self._directory) as named:
                    self._file = sqlite.connect(named.name)
                    self._file.executescript(_PREPARE)
            self._file.executemany("REPLACE INTO entry VALUES (?, ?)", sorted(self._recent.items()))
            self._file.commit()
        except sqlite.OperationalError as error:
            number = errno.ENOSPC if error.sqlite_errorcode == sqlite.SQLITE_FULL else errno.EIO
            raise OSError(number, str(error), str(self._directory)) from error
        self._recent, self._size_bytes = {}, 0
