"""Whether a new timeline of the database continues an earlier one without the loss of a commit.

Patroni starts every primary as a standby and promotes it, so a restart or a switchover begins a new
timeline just as a failover does. They differ in the WAL: a timeline that branches directly after a
shutdown checkpoint has everything that the former primary ever wrote.

The runner imports this module, so it is given its queries instead of using Django.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

# A file in the data directory that holds the timeline of the last recovery. A copy that was
# recovered may end at a shutdown checkpoint although the database went on elsewhere.
RECOVERY_MARK = "objstore_recovered"

# Length, transaction, previous record, flags and resource manager, of PostgreSQL's `XLogRecord`.
_RECORD = struct.Struct("<IIQBB")
_PAGE_HEADER_BYTES, _SEGMENT_HEADER_BYTES = 24, 40
_XLOG_MANAGER, _CHECKPOINT_SHUTDOWN = 0, 0x00
_SERVER = """
SELECT journal_origin(), bytes_per_wal_segment, wal_block_size,
       current_setting('cluster_name') <> ''
       AND has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE')
FROM pg_control_init()
"""
_READ = "SELECT pg_read_binary_file(%(file)s, %(offset)s, %(length)s, true)"

# Runs a statement with named parameters, and returns its rows.
Query = Callable[..., list[Any]]


def is_lossless_since(origin: str, query: Query) -> bool:
    """Whether this server provably has all that was committed under an earlier `journal_origin()`.

    False without proof: if Patroni does not run the server, or its WAL is unreadable or recycled.
    """
    [(current, segment_bytes, page_bytes, is_readable)] = query(_SERVER)
    (system, _, since), (own_system, _, own) = origin.partition("/"), current.partition("/")
    if not is_readable or system != own_system or not since.isdigit() or int(since) >= int(own):
        return False
    files = _Files(query, segment_bytes, page_bytes)
    try:
        if int(files.read(RECOVERY_MARK) or 0) >= int(since):
            return False
        ends = _timeline_ends(files.read(f"pg_wal/{int(own):08X}.history"))
        return int(since) in ends and all(
            files.follows_shutdown(parent, child, ends[parent])
            for parent, child in pairwise([*ends, int(own)])
            if parent >= int(since)
        )
    except ValueError, struct.error:
        return False


def _timeline_ends(history: bytes) -> dict[int, int]:
    ends = {}
    for line in history.decode().splitlines():
        if line.strip() and not line.startswith("#"):
            timeline, lsn = line.split()[:2]
            high, low = lsn.split("/")
            ends[int(timeline)] = (int(high, 16) << 32) + int(low, 16)
    return ends


@dataclass(frozen=True)
class _Files:
    query: Query
    segment_bytes: int
    page_bytes: int

    def read(self, file: str, offset: int = 0, length: int = 1 << 24) -> bytes:
        """Empty if the file is missing."""
        return bytes(self.query(_READ, file=file, offset=offset, length=length)[0][0] or b"")

    def follows_shutdown(self, parent: int, child: int, branch: int) -> bool:
        _, _, previous, _, _ = self._record(child, branch)
        if not 0 < branch - previous < self.page_bytes:
            return False
        # The child's first segment is a copy of the parent's, which may be gone already.
        is_shared = previous // self.segment_bytes == branch // self.segment_bytes
        length, _, _, flags, manager = self._record(child if is_shared else parent, previous)
        return length > 0 and manager == _XLOG_MANAGER and flags & 0xF0 == _CHECKPOINT_SHUTDOWN

    def _record(self, timeline: int, lsn: int) -> tuple[int, ...]:
        """The header of the record at `lsn`, which may continue on the next page."""
        header = b""
        while len(header) < _RECORD.size:
            if lsn % self.page_bytes == 0:
                lsn += _PAGE_HEADER_BYTES if lsn % self.segment_bytes else _SEGMENT_HEADER_BYTES
            length = min(_RECORD.size - len(header), -lsn % self.page_bytes)
            name = f"{timeline:08X}{lsn >> 32:08X}{(lsn & 0xFFFFFFFF) // self.segment_bytes:08X}"
            part = self.read(f"pg_wal/{name}", lsn % self.segment_bytes, length)
            if len(part) < length:
                raise ValueError(f"{name} is missing")
            header, lsn = header + part, lsn + length
        return _RECORD.unpack(header)
