"""How encryption and object lock pass from a version to its replica."""

from __future__ import annotations

from typing import Any

import msgspec

from buckets.configuration.encryption import SSE_KMS, BucketEncryption
from buckets.configuration.replication import ReplicationRule
from buckets.values import BucketView
from objects.models import Version
from objects.values.encryption_headers import check_context
from objects.values.envelope import SSE_C, EncryptionRequest, Envelope
from objects.values.lock_state import Lock
from objstore_core.base.errors import InvalidRequest
from objstore_features.replication.formats.manifest import Encryption, Manifest, ObjectLock


def encryption_to_send(version: Version, rule: ReplicationRule | None) -> Encryption | None:
    envelope = Envelope.from_json(version.encryption)
    if envelope is None:
        return None
    values: dict[str, Any] = {"mode": envelope.mode}
    if envelope.mode == SSE_C:
        values |= {"id": envelope.id, "wrapped": envelope.wrapped, "multipart": envelope.multipart}
    elif envelope.mode == SSE_KMS:
        values |= {"key_id": envelope.key_id, "context": envelope.context}
        values["replica_key_id"] = rule and rule.kms_key_id
    return Encryption(**values)


def lock_to_send(version: Version) -> ObjectLock | None:
    lock = ObjectLock(**{name: getattr(version, name) for name in ObjectLock.__struct_fields__})
    return None if lock == ObjectLock() else lock


def encryption_of_replica(bucket: BucketView, manifest: Manifest) -> EncryptionRequest | None:
    """What the destination encrypts plaintext with. None leaves it to the bucket's default."""
    sent = manifest.encryption
    if sent is None or sent.mode == SSE_C:
        return None
    default = bucket.configuration.get(BucketEncryption)
    has_own_key = default is not None and default.algorithm == SSE_KMS
    if sent.mode != SSE_KMS:
        return None if has_own_key else EncryptionRequest(sent.mode)
    if sent.context is not None:
        check_context(sent.context)
    key_id = sent.replica_key_id or (None if has_own_key else sent.key_id)
    return EncryptionRequest(SSE_KMS, key_id, sent.context)


def customer_envelope(manifest: Manifest) -> Envelope | None:
    """The envelope of an SSE-C object, whose bytes arrive encrypted."""
    sent = manifest.encryption
    if sent is None or sent.mode != SSE_C:
        return None
    return Envelope(
        SSE_C,
        str(sent.id),
        str(sent.wrapped),
        multipart=sent.multipart,
        stored_size=manifest.body_bytes,
    )


def lock_columns(bucket: BucketView, manifest: Manifest) -> dict[str, Any]:
    """The columns for a new replica, and under `lock` what to merge into an existing one."""
    columns = {} if manifest.lock is None else msgspec.structs.asdict(manifest.lock)
    if bucket.object_lock:
        return columns | {"lock": columns}
    lock = Lock.from_columns(columns)
    if lock.hold or lock.is_retained:
        raise InvalidRequest("The version is locked, so its destination needs object lock.")
    return {"lock": {}}
