"""Committing a version that was written elsewhere, with its id, time and ETag."""

from __future__ import annotations

from typing import Any

import msgspec

from buckets.configuration.acl import GROUPS, Acl
from buckets.configuration.replication import REPLICA
from buckets.models import ENABLED
from buckets.values import BucketView
from objects.encryption import data_keys
from objects.engine.writing import commit_taken, described, take_version
from objects.ingest.intake import Taken
from objects.metadata.commits import Row
from objects.metadata.outcomes import refusal
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Draft
from objects.values.validation import STORED_HEADERS, check_object
from objstore_core.base import clock
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidBucketState,
    RequestTimeTooSkewed,
    StoreError,
)
from objstore_core.base.io.streams import Body
from objstore_core.base.names import is_hex
from objstore_features.replication.access import destination_access
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.formats import protection
from objstore_features.replication.formats.manifest import Manifest


async def commit(
    store: Store,
    writer: Writer,
    key: str,
    manifest: Manifest,
    content: Body,
    *,
    md5: bytes | None = None,
) -> None:
    """Apply a replica or an imported version, which the bucket's tenant then owns.

    `NoSuchKey` if it amends a version that is not here.
    """
    found = writer.found
    row, draft = await prepare(store, writer, key, manifest)
    if manifest.action == "put" and not manifest.is_marker:
        draft.content_md5 = md5
        taken = await _take(store, writer.bucket, manifest, content, draft, row.body)
        await commit_taken(store, found, row, taken)
    elif (outcome := await store.commit(row, found)).outcome != "done":
        raise refusal(outcome, row)


async def prepare(store: Store, writer: Writer, key: str, manifest: Manifest) -> tuple[Row, Draft]:
    """Validate and authorize. The row still lacks the extents and the envelope of its bytes."""
    found, bucket = writer.found, writer.bucket
    _check(store, manifest)
    draft = Draft(
        headers=manifest.headers,
        metadata=manifest.metadata,
        tags=manifest.tags,
        storage_class=manifest.storage_class,
        acl=_accepted_acl(bucket, manifest.acl),
        encryption=protection.encryption_of_replica(bucket, manifest),
    )
    check_object(key, draft)
    amended = await destination_access.authorize(store, writer, key, manifest, draft)
    if not writer.is_import and bucket.versioning != ENABLED:
        raise InvalidBucketState("The destination bucket must have versioning enabled.")
    body: dict[str, Any] = msgspec.to_builtins(msgspec.structs.asdict(manifest))
    body |= described(manifest.identity, found, key, draft) | {
        "owner_id": None,
        "replication": None if writer.is_import else REPLICA,
        "authorized_state": amended,
    }
    body |= protection.lock_columns(bucket, manifest) | {"encryption": None}
    del body["id"]  # the commit chooses it, so a lost answer cannot be settled by it
    return Row("replica", found, key, body), draft


async def _take(
    store: Store,
    bucket: BucketView,
    manifest: Manifest,
    content: Body,
    draft: Draft,
    body: dict[str, Any],
) -> Taken:
    """Store the bytes and add their envelope to `body`. The ETag and checksum stay the source's."""
    policy, name = body["storage_policy"], manifest.identity
    if envelope := protection.customer_envelope(manifest):
        data_keys.choose(store, bucket, envelope.as_request())  # the bucket may block SSE-C
        taken = await store.intake.take(content, draft, policy=policy, ack=bucket.ack, name=name)
    else:
        made = {"id": name, "storage_policy": policy}
        taken, envelope = await take_version(store, bucket, made, content, draft)
    body["encryption"] = envelope and envelope.to_json()
    return taken


def _check(store: Store, manifest: Manifest) -> None:
    hold_changed_at = manifest.lock.hold_changed_at if manifest.lock else None
    for moment in filter(None, (manifest.last_modified, manifest.amended_at, hold_changed_at)):
        if not 0 <= moment.timestamp() <= clock.timestamp() + store.config.s3.max_skew_s:
            raise RequestTimeTooSkewed("The version's time is in the future, or before 1970.")
    size = sum(map(len, manifest.headers.values()))
    if (
        manifest.headers.keys() - STORED_HEADERS - swift_headers.ALL
        or size > store.config.limits.header_bytes
    ):
        raise InvalidArgument("The version has unknown headers, or too long ones.")


def _accepted_acl(bucket: BucketView, stored: str | None) -> str | None:
    """A replica is private where its ACL is not allowed."""
    if stored is None:
        return None
    try:
        acl = Acl.loads(stored)
        if not (
            acl.canned or all(g.grantee in GROUPS or is_hex(str(g.grantee), 64) for g in acl.grants)
        ):
            raise ValueError(stored)
    except ValueError, TypeError, RecursionError:
        raise InvalidArgument("The replica's ACL is not valid.") from None
    try:
        bucket.configuration.check(acl)
    except StoreError:
        return None
    return acl.dumps()
