"""The volume as the store's processes open it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path

from objstore_core.base.config import config
from objstore_features.minio_volume.volume import Volume, open_volume


def opened(paths: Sequence[str | Path]) -> AbstractContextManager[Volume]:
    """Raises `VolumeRefused`."""
    kms = config().kms
    return open_volume(
        paths, {"MINIO_KMS_SECRET_KEY": kms.secret and f"{kms.implied_key}:{kms.secret}"}
    )
