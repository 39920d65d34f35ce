"""Walks the union of the drives' directories depth first, in the order of names."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from objstore_features.minio_volume.drives import Drive, Layout
from objstore_features.minio_volume.errors import Reason, Unreadable
from objstore_features.minio_volume.xl_meta import FILE_NAME

# A larger directory is scanned once for each batch, because nothing may be written to sort it.
BATCH_NAMES = 50_000

_SHARD_DIRECTORY = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass(slots=True)
class _Directory:
    path: str
    may_hold_shards: bool = False
    last_name: str = ""
    names: list[str] = field(default_factory=list)  # the current batch, in descending order
    has_more: bool = True
    has_record: bool = False
    problem: Unreadable | None = None

    def child(self) -> "_Directory":
        may_hold_shards = self.has_record and bool(_SHARD_DIRECTORY.fullmatch(self.last_name))
        return _Directory(f"{self.path}/{self.last_name}", may_hold_shards)


def walk(layout: Layout, top: str, after: str) -> Iterator[tuple[str, Unreadable | None]]:
    """The directories below `top` with an xl.meta, and the paths with a problem instead.

    `after` is empty, or a path that an earlier walk gave. It need not exist any longer.
    Raises `Unreadable` if `top` cannot be listed, or another directory fails half-way.
    """
    stack = [_Directory(top)]
    for name in after.split("/")[top.count("/") + 1 :]:
        stack[-1].last_name = name
        _continue_scan(layout, stack[-1])
        stack.append(stack[-1].child())
    if after:
        _scan(layout, stack[-1])  # the earlier walk has reported its problem
    while stack:
        parent = stack[-1]
        if parent.names:
            parent.last_name = parent.names.pop()
            stack.append(child := parent.child())
            _scan(layout, child)
            if child.has_record or child.problem:
                yield child.path, child.problem
        elif parent.has_more:
            _continue_scan(layout, parent)
        else:
            stack.pop()


def _continue_scan(layout: Layout, directory: _Directory) -> None:
    _scan(layout, directory)
    if directory.problem and directory.problem.reason is Reason.DRIVE_ERROR:
        raise directory.problem


def _scan(layout: Layout, directory: _Directory) -> None:
    """Loads the next batch of names, and finds out what the directory is."""
    batch = _Batch(directory)
    for one in layout.sets:
        faults = [fault for drive in one.drives if (fault := batch.add(drive))]
        # Every acknowledged write has reached more than half of a set.
        if faults and 2 * (len(one.drives) - len(faults)) < one.size:
            directory.problem, directory.has_more = faults[0], False
            return
    directory.names = batch.trim()[::-1]
    directory.has_more = batch.limit is not None
    if directory.has_record:
        directory.problem = None


class _Batch:
    """The smallest names that follow a directory's `last_name`."""

    def __init__(self, directory: _Directory) -> None:
        self.directory = directory
        self.names: set[str] = set()
        self.limit: str | None = None

    def add(self, drive: Drive) -> Unreadable | None:
        """Adds the names on one drive. Returns its fault, if any."""
        directory = self.directory
        try:
            for name, is_directory in drive.scan(directory.path):
                if is_directory:
                    self._add_name(name)
                elif name == FILE_NAME:
                    directory.has_record = True
                elif name == "xl.json":
                    directory.problem = Unreadable(Reason.OLD_FORMAT, "It has an xl.json.")
                elif not directory.may_hold_shards:
                    self._add_name(name)
        except FileNotFoundError:
            pass
        except NotADirectoryError:
            if os.path.lexists(path := drive.root / directory.path):
                message = f"{path} is a file or link that belongs to no object."
                directory.problem = Unreadable(Reason.STRAY_FILE, message)
        except OSError as error:
            return drive.fault(error)
        return None

    def trim(self) -> list[str]:
        names = sorted(self.names)
        if len(names) > BATCH_NAMES:
            del names[BATCH_NAMES:]
            self.names, self.limit = set(names), names[-1]
        return names

    def _add_name(self, name: str) -> None:
        if name > self.directory.last_name and (self.limit is None or name <= self.limit):
            self.names.add(name)
            if len(self.names) > 2 * BATCH_NAMES:
                self.trim()
