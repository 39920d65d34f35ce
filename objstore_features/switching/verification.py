"""Reads all that is still on MinIO's volume, for `objstore cluster verify`."""

from __future__ import annotations

import time
from typing import Any

from objects.services.tiers.verification import Verification
from objects.values import wire
from objstore_core.base import clock
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_features.minio_volume.errors import Reason, Unreadable, VolumeRefused
from objstore_features.minio_volume.volume import Volume, open_without_key
from objstore_features.switching import service, versions
from objstore_features.switching.reading import NOT_DAMAGE, RECORD_DAMAGE, TIER
from objstore_features.switching.releases import HAS_SOURCE

_MAX_LISTED = 1000
_PAGE = f"""
SELECT tiering ->> 'source', id, tiering ->> 'source_version',
       (SELECT name FROM bucket b WHERE b.id = bucket_id), key, is_null
  FROM version WHERE {HAS_SOURCE} AND (tiering ->> 'source', id) > (%s, %s) ORDER BY 1, 2 LIMIT 500
"""
_IS_NEEDED = f"SELECT {HAS_SOURCE} FROM version WHERE id = %s"


def verify(result: Verification, bytes_per_s: float | None) -> None:
    """Check the hashes of all shards, and add the findings to `result`."""
    after: tuple[Any, ...] = ("", wire.UNKNOWN_ID)
    try:
        with open_without_key(service.find().paths) as volume:
            statements.changed("UPDATE minio_volume SET damaged = '[]'")
            while page := statements.rows(_PAGE, *after):
                after = page[-1][:2]
                for source, version_id, label, bucket, key, is_null in page:
                    began, before = clock.monotonic(), result.bytes
                    error = _read(volume, source, label, result)
                    if error and statements.one(_IS_NEEDED, version_id):
                        result.damaged += 1
                        finding = {"tier": TIER, "bucket": bucket, "key": key, "error": error}
                        finding["version_id"] = wire.shown(version_id, is_null=is_null)
                        if len(result.findings) < _MAX_LISTED:
                            result.findings.append(finding | {"repair_queued": False})
                    if bytes_per_s:
                        due = began + (result.bytes - before) / bytes_per_s
                        time.sleep(max(0.0, due - clock.monotonic()))
    except VolumeRefused as error:
        result.unreachable[TIER] = str(error)


def _read(volume: Volume, source: str, label: str, result: Verification) -> str:
    result.copies += 1
    key = volume.key(*source.split("/", 1), check_shards=False)
    try:
        for version in key.versions:
            if versions.label_of(version) == label:
                result.bytes += version.size_bytes
                if count := version.count_damaged_shards():
                    return f"It can be read, but has {counted(count, 'bad shard')}"
                return ""
        raise key.problem or Unreadable(Reason.DAMAGED, "It is no longer there.")
    except Unreadable as problem:
        if problem.reason in NOT_DAMAGE:  # status names these
            return ""
        statements.rows(RECORD_DAMAGE, source)
        return str(problem).rstrip(".")
