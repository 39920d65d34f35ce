"""The redundancy of the objects that are still served from MinIO's files."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import PurePath
from typing import NamedTuple
from uuid import UUID

from objstore_core.django_helpers import statements
from storage_nodes.models import Drive

HAS_SOURCE = "tiering ? 'source'"
_VOLUME = f"""
SELECT ARRAY(SELECT jsonb_array_elements_text(paths)),
       drive_count - (totals ->> 'least_parity')::integer,
       greatest(0, (totals ->> 'size_bytes')::bigint - converted_bytes)
  FROM minio_volume
 WHERE state <> 'converted' AND totals ->> 'least_parity' IS NOT NULL
   AND (SELECT true FROM version WHERE {HAS_SOURCE} ORDER BY tiering ->> 'source' LIMIT 1)
"""


class MinioFiles(NamedTuple):
    """Several erasure sets count as one, with the least parity that any object has."""

    # For each of MinIO's drives, the ids of the store's drives within it.
    drives: list[set[int]]
    needed: int
    size_bytes: int

    def spare_drives(self, readable: Collection[int]) -> int:
        """How many more drives they can lose; negative if objects may be unreadable."""
        return sum(one.issubset(readable) for one in self.drives) - self.needed


def current() -> MinioFiles | None:
    """None if no object waits for the conversion."""
    for paths, needed, size_bytes in statements.rows(_VOLUME):
        # A drive that was removed without a drain has failed, and took MinIO's files with it.
        counted = Drive.objects.exclude(state=Drive.State.REMOVED, drained_at__isnull=False)
        own = list(counted.values_list("pk", "path"))
        drives = [{pk for pk, path in own if PurePath(path).is_relative_to(one)} for one in paths]
        return MinioFiles(drives, needed, size_bytes)
    return None


def bytes_in(bucket_id: UUID) -> int:
    """The size of a bucket's unconverted versions."""
    query = f"SELECT sum(size) FROM version WHERE bucket_id = %s AND {HAS_SOURCE}"
    return int(statements.one(query, bucket_id) or 0)
