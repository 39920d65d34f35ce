"""Encryption and object lock of replicas on other S3 servers."""

from __future__ import annotations

from contextlib import suppress

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from buckets.configuration.object_lock import MODES
from objects.values import encryption_headers as sse
from objects.values.envelope import SSE_C
from objects.values.lock_state import UNLOCKED, Lock, format_date, parse_date
from objstore_core.base.errors import NoSuchObjectLockConfiguration
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats.manifest import Encryption, ObjectLock
from objstore_features.replication.targets.http import RemoteBucket, xml_value


def encryption_headers(encryption: Encryption | None) -> dict[str, str]:
    """The server must encrypt the replica too, or refuse it."""
    if encryption is None:
        return {}
    if encryption.mode == SSE_C:
        raise Refused("Only another objstore can receive objects encrypted with SSE-C.")
    if encryption.replica_key_id:
        return {sse.ALGORITHM: SSE_KMS, sse.KEY_ID: encryption.replica_key_id}
    return {sse.ALGORITHM: SSE_S3}


async def apply_lock(
    target: RemoteBucket, key: str, version: dict[str, str], sent: ObjectLock
) -> None:
    """Set the legal hold, and extend the retention. The replica keeps a mode that is in force."""
    if sent.lock_hold or sent.hold_changed_at:
        document = f"<LegalHold><Status>{'ON' if sent.lock_hold else 'OFF'}</Status></LegalHold>"
        await target.put_document(key, version | {"legal-hold": ""}, document)
    if sent.lock_until is None or not Lock(until=sent.lock_until).is_retained:
        return
    query, present = version | {"retention": ""}, UNLOCKED
    with suppress(NoSuchObjectLockConfiguration):
        _, answer = await target.request("GET", key, query)
        present = Lock(xml_value(answer, "Mode"), parse_date(xml_value(answer, "RetainUntilDate")))
    if present.until is None or present.until < sent.lock_until:
        mode = present.mode if present.is_retained and present.mode in MODES else sent.lock_mode
        until = f"<RetainUntilDate>{format_date(sent.lock_until)}</RetainUntilDate>"
        await target.put_document(key, query, f"<Retention><Mode>{mode}</Mode>{until}</Retention>")
