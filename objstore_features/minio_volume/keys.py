"""A key: its versions from all erasure sets, and the files that hold them."""

import re
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path

from objstore_features.minio_volume import voting, xl_meta
from objstore_features.minio_volume.drives import Layout
from objstore_features.minio_volume.encryption import MasterKey
from objstore_features.minio_volume.errors import Unreadable
from objstore_features.minio_volume.versions import Version, split_path

_PURGE_STATUS = re.compile(rb"(^|=)(PENDING|FAILED|COMPLETE)")


class Hidden(StrEnum):
    """Why clients do not see a version that some drive records."""

    OUTVOTED = "outvoted"  # the drive missed an overwrite or a delete, or the write failed
    SUPERSEDED = "superseded"  # another pool has the same version or a newer one
    AWAITS_PURGE = "awaits-purge"  # deleted, but not yet at a replication target
    FREED = "freed"  # deleted, but not yet in a remote tier


class Key:
    """`versions` are newest first. With a `problem`, some or all of them are unknown."""

    def __init__(
        self, layout: Layout, path: str, master: MasterKey | None, check_shards: bool
    ) -> None:
        self._layout, self._path = layout, path
        self.bucket, self.name = split_path(path)
        results = [voting.vote(one, path) for one in layout.sets]
        elected = [candidate for result in results for candidate in result.elected]
        outvoted = [candidate for result in results for candidate in result.outvoted]
        self._entries = [candidate.entry for candidate in elected + outvoted]
        self.problem: Unreadable | None = next((r.problem for r in results if r.problem), None)
        self.hidden = [(one.entry.version_id, Hidden.OUTVOTED) for one in outvoted]
        visible = []
        for candidate in elected:
            if not candidate.problem and (why := _hidden(candidate.entry)):
                self.hidden.append((candidate.entry.version_id, why))
            else:
                visible.append(Version(path, candidate, master, check_shards))
        by_id: dict[str, Version] = {}
        for version in sorted(visible, key=lambda one: (-one.modified_ns, bool(one.problem))):
            if by_id.setdefault(version.id, version) is not version:
                self.hidden.append((version.id, Hidden.SUPERSEDED))
        self.versions = list(by_id.values())

    @property
    def problems(self) -> list[Unreadable]:
        """Those of the key and of its versions."""
        return [one for one in (self.problem, *(v.problem for v in self.versions)) if one]

    def folders(self) -> list[Path]:
        """Where the key's directory is or would be, on each drive."""
        return [drive.root / self._path for drive in self._layout.drives]

    def bucket_folders(self) -> list[Path]:
        """The same for its bucket."""
        return [drive.root / self.bucket for drive in self._layout.drives]

    def files(self) -> Iterator[Path]:
        """The existing shards of all versions, hidden ones too, and after them each xl.meta.

        No directory is given, since it may hold other keys. Raises `Unreadable` if the versions
        are unknown, and `OSError` if a drive fails.
        """
        if self.problem:
            raise Unreadable(self.problem.reason, str(self.problem))
        shards = {entry.part_file(number) for entry in self._entries for number in entry.numbers}
        for name in (*sorted(shards), xl_meta.FILE_NAME):
            for drive in self._layout.drives:
                if drive.file_size(f"{self._path}/{name}") is not None:
                    yield drive.root / self._path / name


def _hidden(entry: xl_meta.Entry) -> Hidden | None:
    if entry.is_marker and "free-version" in entry.system:
        return Hidden.FREED
    return (
        Hidden.AWAITS_PURGE if _PURGE_STATUS.search(entry.system.get("purgestatus", b"")) else None
    )
