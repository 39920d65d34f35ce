"""The process that `manifests` starts. It answers each Avro file with the paths that it names."""

from __future__ import annotations

import io
import resource
import sys
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import orjson
from pyiceberg.avro.file import AvroFile

_LIMITS = {resource.RLIMIT_DATA: 3 << 30, resource.RLIMIT_CORE: 0}
# Field ids, which are the same in every format version.
_MANIFEST_PATH, _FILE_PATH = 500, 100


def main() -> None:
    """Each file follows a line with its size. A damaged file ends the process."""
    for kind, limit in _LIMITS.items():
        with suppress(ValueError):  # it is lower already
            resource.setrlimit(kind, (limit, limit))
    while size := sys.stdin.buffer.readline():
        sys.stdout.buffer.write(orjson.dumps(_paths(sys.stdin.buffer.read(int(size)))) + b"\n")
        sys.stdout.buffer.flush()


def _paths(content: bytes) -> list[str]:
    source: Any = SimpleNamespace(open=lambda: io.BytesIO(content))
    with AvroFile[Any](source) as records:
        is_list = any(one.field_id == _MANIFEST_PATH for one in records.schema.fields)
        path = records.schema.accessor_for_field(_MANIFEST_PATH if is_list else _FILE_PATH)
        return [str(path.get(one)) for one in records]


if __name__ == "__main__":
    main()
