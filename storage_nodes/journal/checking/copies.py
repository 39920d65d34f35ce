"""Reads every copy of the journal's files, and renews a bad one from a good one."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from objstore_core.base.errors import LeaseLost
from objstore_core.base.io import bridge
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files
from storage_nodes.journal.checking import sources


def bad_copies(
    source: sources.Source, first_number: int, pace: Callable[[], None]
) -> Iterator[tuple[JournalName, set[int], set[int]]]:
    """Each file from that number on that has a bad copy, with the bad and the good holders."""
    silent: set[int] = set()
    for name, holders in sorted(source.list().items()):
        bad, good = set(), set()
        for drive in holders - silent if name.number >= first_number else ():
            try:
                for _ in sources.entries(source, name, drive):
                    pace()
                good.add(drive)
            except sources.BAD_COPY:
                bad.add(drive)
            except LeaseLost:
                raise
            except files.TROUBLE:
                silent.add(drive)
        if bad:
            yield name, bad, good


def renew(stores: files.Stores, name: JournalName, good: set[int], drive: int) -> bool:
    """Replace the copy on a drive. The source is verified again while it is copied."""
    is_copied, _ = bridge.run(files.copy(stores, name, good, drive, replace=True))
    return is_copied
