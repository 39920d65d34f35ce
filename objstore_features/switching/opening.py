"""The volume as the store's processes open it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from objstore_core.base.config import config
from objstore_core.base.io import deadline
from objstore_features.minio_volume.volume import Volume, open_volume

T = TypeVar("T")

# One step may list a directory with millions of entries on a hard disk.
HUNG_AFTER_S = 600.0


def opened(paths: Sequence[str | Path]) -> AbstractContextManager[Volume]:
    """Raises `VolumeRefused`."""
    kms = config().kms
    return open_volume(
        paths, {"MINIO_KMS_SECRET_KEY": kms.secret and f"{kms.implied_key}:{kms.secret}"}
    )


def in_time(function: Callable[..., T], *arguments: Any) -> T:
    """Work on the volume, without the database. Raises `deadline.Expired` if a drive hangs."""
    return deadline.call("A drive of MinIO", partial(function, *arguments), timeout_s=HUNG_AFTER_S)
