"""Deletes MinIO's files of converted keys. It is the only code that writes to MinIO's folders."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base import failpoints
from objstore_core.base.io import deadline, strict_paths
from objstore_core.base.io.files import sync_directory
from objstore_features.minio_volume.keys import Key
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.models import MinioRelease
from objstore_features.switching import versions
from objstore_features.switching.opening import in_time

# The label of a release that covers a whole key, whose files may be half deleted.
BEGUN = ""
UNLINKED = failpoints.declare("convert.unlinked", point="switch", doc="A file of MinIO is deleted.")


def obstacle(key: Key, newest_ns: int) -> str:
    """Why the key's files must stay, whatever the database says."""
    if unreadable := versions.describe(key).unreadable:
        return unreadable[0][1]
    if any(version.modified_ns > newest_ns for version in key.versions):
        return "MinIO has written it since the switch."
    if any(strict_paths.is_symlink(folder) for folder in key.bucket_folders()):
        return "Its bucket is a link, whose files a copy of the store would share."
    return ""


def remove(volume: Volume, keys: Sequence[Key], newest_ns: int) -> None:
    """The caller has the evidence. The intent is recorded first, for `finish`."""
    MinioRelease.objects.bulk_create(
        MinioRelease(path=versions.path_of(key), label=BEGUN) for key in keys
    )
    finish(volume, newest_ns)


def finish(volume: Volume, newest_ns: int) -> None:
    """Delete the files whose removal has begun, and then their evidence."""
    paths = list(MinioRelease.objects.filter(label=BEGUN).values_list("path", flat=True))
    in_time(_delete_files, volume, paths, newest_ns)
    MinioRelease.objects.filter(path__in=paths).delete()


def _delete_files(volume: Volume, paths: list[str], newest_ns: int) -> None:
    changed: set[Path] = set()
    for path in paths:
        key = volume.key(*path.split("/", 1), check_shards=False)
        deadline.progress()
        if not key.problem and all(one.modified_ns <= newest_ns for one in key.versions):
            for file in list(key.files()):
                deadline.progress()  # raises if the job has gone on without this thread
                file.unlink(missing_ok=True)
                UNLINKED.hit()
            changed.update(map(_prune, key.folders(), key.bucket_folders()))
    for folder in changed:
        deadline.progress()
        with suppress(FileNotFoundError):
            sync_directory(folder)


def _prune(folder: Path, bucket: Path) -> Path:
    """Remove the empty directories at and above a key's. Returns the first that stays."""
    with suppress(OSError):
        for name in os.listdir(folder):
            with suppress(OSError):
                (folder / name).rmdir()
    while folder != bucket:
        try:
            folder.rmdir()
        except FileNotFoundError:
            pass
        except OSError:
            break
        folder = folder.parent
    return folder
