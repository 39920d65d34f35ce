"""Opens drives for reading only, and arranges them in erasure sets by their `format.json`."""

import errno
import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import msgspec

from objstore_features.minio_volume.errors import Reason, Refusal, Unreadable, VolumeRefused

SYSTEM_BUCKET = ".minio.sys"
REMEDY = "Import from a running MinIO instead."
ABSENT = (FileNotFoundError, NotADirectoryError, IsADirectoryError)

_MAX_FILE_BYTES = 1 << 20


class Drive:
    """Holds its root open, so that an unmounted drive cannot pass for an empty one."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._descriptor = os.open(root, os.O_RDONLY | os.O_DIRECTORY)
        # What a replaced drive lacks says nothing until MinIO has filled it.
        self.is_healing = self._has_unfinished_healing()

    def close(self) -> None:
        descriptor, self._descriptor = self._descriptor, -1
        os.close(descriptor)

    def open(self, path: str, _flags: int = 0) -> int:
        """A read-only descriptor. As the `opener` of `open`, it ignores the flags."""
        return os.open(path, os.O_RDONLY | os.O_NONBLOCK, dir_fd=self._descriptor)

    def file_size(self, path: str) -> int | None:
        """None unless there is a regular file."""
        try:
            status = os.stat(path, dir_fd=self._descriptor)
        except ABSENT:
            return None
        return status.st_size if stat.S_ISREG(status.st_mode) else None

    def scan(self, path: str) -> Iterator[tuple[str, bool]]:
        """Each name in a directory, and whether it is one too. Only buckets may be links."""
        flags = os.O_RDONLY | os.O_DIRECTORY | (os.O_NOFOLLOW if "/" in path else 0)
        descriptor = os.open(path, flags, dir_fd=self._descriptor)
        try:
            with os.scandir(descriptor) as entries:
                for entry in entries:
                    yield entry.name, entry.is_dir(follow_symlinks=path == ".")
        finally:
            os.close(descriptor)

    def fault(self, error: OSError) -> Unreadable:
        """Describes an error of this drive. An error of the process is raised again instead."""
        if error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EBADF):
            raise error
        return Unreadable(Reason.DRIVE_ERROR, f"Drive {self.root} failed: {error}.")

    def _has_unfinished_healing(self) -> bool:
        """Newer releases keep the record of a healing that has finished."""
        try:
            with open(f"{SYSTEM_BUCKET}/buckets/.healing.bin", "rb", opener=self.open) as file:
                record = msgspec.msgpack.decode(file.read(_MAX_FILE_BYTES), type=dict[str, object])
        except (OSError, ValueError, msgspec.DecodeError) as error:
            return not isinstance(error, ABSENT)
        return not record.get("Finished")


@dataclass(frozen=True, slots=True)
class ErasureSet:
    size: int
    drives: tuple[Drive, ...]  # those that are present


@dataclass(frozen=True, slots=True)
class Layout:
    deployment_id: str
    pool_count: int
    sets: tuple[ErasureSet, ...]
    missing_drives: tuple[str, ...]  # their ids
    unused_paths: dict[Path, str]  # the given paths that hold no drive, and why

    @property
    def drives(self) -> list[Drive]:
        return [drive for one in self.sets for drive in one.drives]


class _Membership(msgspec.Struct, frozen=True):
    version: str = ""
    this: str = ""
    sets: tuple[tuple[str, ...], ...] = ()


class _Format(msgspec.Struct):
    version: str = ""
    format: str = ""
    id: str = ""
    xl: _Membership = _Membership()


def open_drives(paths: Sequence[Path], cleanup: ExitStack) -> Layout:
    """The order of `paths` does not matter. Raises `VolumeRefused`."""
    drives: dict[str, Drive] = {}
    pools, unused, deployments = set(), {}, set()
    for path in paths:
        try:
            drive = Drive(path.absolute())
            cleanup.callback(drive.close)
            with open(f"{SYSTEM_BUCKET}/format.json", "rb", opener=drive.open) as file:
                found = msgspec.json.decode(file.read(_MAX_FILE_BYTES), type=_Format)
        except msgspec.ValidationError:
            found = _Format()
        except (OSError, ValueError, msgspec.DecodeError) as error:
            unused[path] = str(error)
            continue
        _check_format(path, found)
        deployments.add(found.id)
        if len(deployments) > 1:
            raise VolumeRefused(Refusal.MIXED_DRIVES, f"{path} belongs to another deployment.")
        if twin := drives.get(found.xl.this):
            raise VolumeRefused(Refusal.MIXED_DRIVES, f"{path} and {twin.root} are the same drive.")
        drives[found.xl.this] = drive
        pools.add(found.xl.sets)
    if not drives:
        causes = "".join(f" {path}: {why}." for path, why in unused.items())
        # A caller may take NOT_A_VOLUME as permission to use the directories.
        has_traces = any(_may_be_a_drive(path) for path in paths)
        refusal = Refusal.DAMAGED if has_traces else Refusal.NOT_A_VOLUME
        raise VolumeRefused(refusal, f"No drive has a readable format.json.{causes}")
    members = [ids for pool in sorted(pools) for ids in pool]
    sets = [ErasureSet(len(ids), tuple(drives[i] for i in ids if i in drives)) for ids in members]
    missing = tuple(one for ids in members for one in ids if one not in drives)
    return Layout(deployments.pop(), len(pools), tuple(sets), missing, unused)


def _may_be_a_drive(path: Path) -> bool:
    try:
        os.lstat(path / SYSTEM_BUCKET)
    except OSError as error:
        return not isinstance(error, ABSENT)
    return True


def _check_format(path: Path, found: _Format) -> None:
    if found.format == "fs":
        raise VolumeRefused(Refusal.PLAIN_FILES, f"{path} has MinIO's plain-file layout. {REMEDY}")
    is_known = found.version == "1" and found.format in ("xl", "xl-single")
    if is_known and found.xl.version in ("1", "2"):
        raise VolumeRefused(Refusal.OLD_FORMAT, f"{path} has an older format. {REMEDY}")
    is_member = sum(ids.count(found.xl.this) for ids in found.xl.sets) == 1
    if not (is_known and found.xl.version == "3" and is_member):
        raise VolumeRefused(Refusal.UNKNOWN_FORMAT, f"{path} has an unknown format. {REMEDY}")
