"""The process that `preview` starts. It opens no file or socket: all reads go to its parent."""

from __future__ import annotations

import io
import os
import resource
import sys
import threading
from contextlib import suppress
from typing import Any

import orjson
from pyiceberg.expressions import AlwaysTrue
from pyiceberg.io import FileIO, InputFile
from pyiceberg.io import pyarrow as arrow
from pyiceberg.table import DataScan
from pyiceberg.table.metadata import TableMetadataUtil

MAX_ROWS = 20
MAX_COLUMNS = 50
MAX_CELL_CHARS = 200
_LIMITS = {resource.RLIMIT_DATA: 3 << 30, resource.RLIMIT_CPU: 45, resource.RLIMIT_CORE: 0}
_pipe = threading.Lock()


def _send(message: dict[str, Any]) -> None:
    sys.stdout.buffer.write(orjson.dumps(message) + b"\n")
    sys.stdout.buffer.flush()


def _fetch(location: str, start: int = 0, stop: int = 0) -> tuple[int, bytes]:
    """The size of a file, and a range of it."""
    with _pipe:
        _send({"location": location, "start": start, "stop": stop})
        size, length = map(int, sys.stdin.buffer.readline().split())
        return size, sys.stdin.buffer.read(length)


class _Stream(io.RawIOBase):
    def __init__(self, location: str) -> None:
        self._location, self._position, self._size = location, 0, _fetch(location)[0]

    def readable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._position = max(0, offset + (0, self._position, self._size)[whence])
        return self._position

    def read(self, size: int = -1) -> bytes:
        stop = self._position + (self._size if size < 0 else size)
        content = _fetch(self._location, self._position, stop)[1]
        self._position += len(content)
        return content


class _File(InputFile):
    def __len__(self) -> int:
        return _fetch(self.location)[0]

    def exists(self) -> bool:
        return True  # or else the parent ends the preview

    def open(self, seekable: bool = True) -> Any:
        return _Stream(self.location)


class _ParentIO(FileIO):
    def new_input(self, location: str) -> InputFile:
        return _File(location)

    def new_output(self, location: str) -> Any:
        raise PermissionError(location)

    def delete(self, location: Any) -> None:
        raise PermissionError(location)


def _report_rows(stored: dict[str, Any]) -> None:
    metadata, files = TableMetadataUtil.parse_obj(stored), _ParentIO()
    columns = [one.name for one in metadata.schema().fields[:MAX_COLUMNS]]
    plan = DataScan(metadata, files, selected_fields=tuple(columns))
    scan = arrow.ArrowScan(metadata, files, plan.projection(), AlwaysTrue(), limit=MAX_ROWS)
    rows: list[list[str | None]] = []
    for task in plan.plan_files():
        # The public scan would read every file, and every delete file, at once.
        deletes = arrow._read_all_delete_files(files, [task])
        for batch in scan._record_batches_from_scan_tasks_and_deletes([task], deletes):
            rows += [[_text(row[name]) for name in columns] for row in batch.to_pylist()]
            if len(rows) >= MAX_ROWS:
                _finish({"columns": columns, "rows": rows[:MAX_ROWS]})
    _finish({"columns": columns, "rows": rows})


def _text(value: object) -> str | None:
    shown = value.hex() if isinstance(value, bytes) else value
    return None if value is None else str(shown)[:MAX_CELL_CHARS]


def _finish(result: dict[str, Any]) -> None:
    """Arrow's threads may still be reading ahead."""
    with _pipe:
        _send(result)
        os._exit(0)


def main() -> None:
    for kind, limit in _LIMITS.items():
        with suppress(ValueError):  # it is lower already
            resource.setrlimit(kind, (limit, limit))
    try:
        _report_rows(orjson.loads(sys.stdin.buffer.readline()))
    except Exception as error:
        _finish({"error": str(error)[:300] or type(error).__name__})


if __name__ == "__main__":
    main()
