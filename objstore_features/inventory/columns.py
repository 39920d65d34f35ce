"""The columns of a report, with S3's names and values."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, time
from typing import Any, Literal, NamedTuple
from uuid import UUID

from buckets.access_levels import ARCHIVE_INSTANT, FREQUENT, INTELLIGENT_TIERING, MIN_SIZE_BYTES
from buckets.configuration.access import ENFORCED
from buckets.configuration.acl import GROUPS, PRIVATE, Acl
from buckets.configuration.encryption import SSE_KMS, SSE_S3
from buckets.configuration.lifecycle import LifecycleConfiguration
from buckets.values import BucketView
from objects.values import read_days
from objects.values.envelope import SSE_C
from objects.values.swift_headers import StaticSummary
from objstore_features.inventory.configuration import ALL, OPTIONAL_FIELDS, Report

_ENCRYPTION = {None: "NOT-SSE", SSE_S3: "SSE-S3", SSE_KMS: "SSE-KMS", SSE_C: "SSE-C"}
_ACL_FORMAT = "2022-11-10"


class Entry(NamedTuple):
    """A version's row. `owner` is the canonical id of its `owner_id`."""

    key: str
    rank: int
    id: UUID
    is_null: bool
    is_latest: bool
    is_marker: bool
    size: int
    last_modified: datetime
    etag: str
    storage_class: str
    is_multipart: bool
    replication: str | None
    encryption: Mapping[str, Any] | None
    lock_until: datetime | None
    lock_mode: str | None
    lock_hold: bool
    checksums: Mapping[str, str] | None
    acl: str | None
    owner: str | None
    tags: Mapping[str, str]
    headers: Mapping[str, str]
    level: str | None
    last_read: datetime | None


class Column(NamedTuple):
    name: str
    kind: Literal["text", "boolean", "integer", "time"]
    read: Callable[[Entry, BucketView], Any]
    is_for_markers: bool = False

    @property
    def parquet_name(self) -> str:
        return re.sub(r"(?<!^)(?=[A-Z])", "_", self.name).lower()

    def value(self, entry: Entry, bucket: BucketView) -> Any:
        return None if entry.is_marker and not self.is_for_markers else self.read(entry, bucket)


def columns_of(report: Report) -> list[Column]:
    names = ["Bucket", "Key"]
    names += ["VersionId", "IsLatest", "IsDeleteMarker"] if report.versions == ALL else []
    names += [name for name in OPTIONAL_FIELDS if name in report.optional_fields]
    return [_COLUMNS[name] for name in names]


def _size(entry: Entry, _: BucketView) -> int:
    large_object = StaticSummary.of(entry.headers)
    return entry.size if large_object is None else large_object.size


def _owner(entry: Entry, bucket: BucketView) -> str:
    is_foreign = entry.owner and bucket.configuration.ownership != ENFORCED
    return str(entry.owner) if is_foreign else bucket.canonical_id


def _acl(entry: Entry, bucket: BucketView) -> str:
    acl = PRIVATE if bucket.configuration.ownership == ENFORCED else Acl.loads(entry.acl)
    grants = [
        {"uri": grantee, "type": "Group", "permission": permission}
        if grantee in GROUPS
        else {"canonicalId": grantee, "type": "CanonicalUser", "permission": permission}
        for grantee, permission in acl.expanded(_owner(entry, bucket), bucket.canonical_id)
    ]
    document = {"version": _ACL_FORMAT, "status": "AVAILABLE", "grants": grants}
    return base64.b64encode(json.dumps(document).encode()).decode()


def _expiration(entry: Entry, bucket: BucketView) -> datetime | None:
    rules = bucket.configuration.get(LifecycleConfiguration)
    if rules is None or not entry.is_latest:
        return None
    expiry = rules.expiry(entry.key, entry.size, entry.tags, entry.last_modified)
    return expiry and datetime.combine(expiry[0], time(), UTC)


def _encryption(entry: Entry, name: str) -> Any:
    return (entry.encryption or {}).get(name)


def _access_tier(entry: Entry, _: BucketView) -> str | None:
    if entry.storage_class != INTELLIGENT_TIERING:
        return None
    return (
        "ARCHIVE_INSTANT_ACCESS"
        if entry.level == ARCHIVE_INSTANT
        else (entry.level or FREQUENT).upper()
    )


def _reference_date(entry: Entry, bucket: BucketView) -> datetime | None:
    """The day from which the unread days count. None for an object that is not tracked."""
    is_tracked = entry.storage_class == INTELLIGENT_TIERING and entry.size >= MIN_SIZE_BYTES
    return (entry.last_read or read_days.today()) if is_tracked and bucket.access_levels else None


_COLUMNS = {
    column.name: column
    for column in (
        Column("Bucket", "text", lambda _, bucket: bucket.name, True),
        Column("Key", "text", lambda e, _: e.key, True),
        Column("VersionId", "text", lambda e, _: None if e.is_null else e.id.hex, True),
        Column("IsLatest", "boolean", lambda e, _: e.is_latest, True),
        Column("IsDeleteMarker", "boolean", lambda e, _: e.is_marker, True),
        Column("Size", "integer", _size),
        Column("LastModifiedDate", "time", lambda e, _: e.last_modified, True),
        Column("ETag", "text", lambda e, _: e.etag),
        Column("StorageClass", "text", lambda e, _: e.storage_class),
        Column("IsMultipartUploaded", "boolean", lambda e, _: e.is_multipart),
        Column("ReplicationStatus", "text", lambda e, _: e.replication, True),
        Column("EncryptionStatus", "text", lambda e, _: _ENCRYPTION[_encryption(e, "mode")]),
        Column("ObjectLockRetainUntilDate", "time", lambda e, _: e.lock_until),
        Column("ObjectLockMode", "text", lambda e, _: e.lock_mode),
        Column("ObjectLockLegalHoldStatus", "text", lambda e, _: "ON" if e.lock_hold else "OFF"),
        Column("IntelligentTieringAccessTier", "text", _access_tier),
        Column(
            "BucketKeyStatus",
            "text",
            lambda e, _: "ENABLED" if _encryption(e, "bucket_key") else "DISABLED",
        ),
        Column("ChecksumAlgorithm", "text", lambda e, _: e.checksums and e.checksums["algorithm"]),
        Column("ObjectAccessControlList", "text", _acl),
        Column("ObjectOwner", "text", _owner, True),
        Column("LifecycleExpirationDate", "time", _expiration),
        Column("IntelligentTieringReferenceDate", "time", _reference_date),
    )
}
