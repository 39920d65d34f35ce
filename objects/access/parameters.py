"""What an operation acts on, and the condition keys that follow from it.

Services fill in `Parameters` from their own arguments, never from headers, so a key's value is the
one that takes effect. A value that comes from a default is `Implied`: conditions compare it as
usual, but `Null` reports that the request did not name it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from buckets.configuration.access import OBJECT_WRITER
from buckets.configuration.acl import CANNED, GROUPS, OWNER, Acl
from buckets.configuration.encryption import SSE_KMS
from buckets.configuration.tags import BucketTags
from buckets.storage_classes import STANDARD
from buckets.values import BucketView
from objects.encryption import data_keys
from objects.metadata.queries import Upload
from objects.values.draft import UNCONDITIONAL, Conditions, Draft, tags_of
from objects.values.envelope import SSE_C, EncryptionRequest
from objects.values.lock_state import UNLOCKED, Lock, format_date
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.kms.names import DEFAULT_KEY, name_of
from objstore_core.tenants.policy.grantees import Grantees, normalize
from objstore_core.tenants.policy.patterns import Implied, Inherited

if TYPE_CHECKING:
    from objects.access.request import AccessRequest

DEFAULT_LIMIT = 1000
_REDIRECT = "x-amz-website-redirect-location"


@dataclass(kw_only=True, slots=True, eq=False)
class Parameters:
    """The arguments of one operation that policies can see. Not frozen, for speed."""

    version_id: str | None = None
    conditions: Conditions = UNCONDITIONAL
    bypass_governance: bool = False
    # The tags that are set, and the keys of those that are removed by name.
    tags: Mapping[str, str] | None = None
    removed_tags: Sequence[str] = ()
    acl: str | None = None  # `Acl.dumps()`
    # By canonical id. While they are None, a Deny that names an address holds for every tenant.
    grantee_emails: Mapping[str, str] | None = None
    lock: Lock = UNLOCKED
    encryption: EncryptionRequest | None = None
    # The bucket when the operation was first authorized. A write keeps that default encryption.
    bucket_at_start: BucketView | None = None
    storage_class: str | None = None
    headers: Mapping[str, str] | None = None  # to be stored with the object
    # When the upload began, if the values above are those of a multipart upload.
    upload_started: datetime | None = None
    copy_source: str | None = None
    metadata_directive: str | None = None
    copies_tags: bool = False
    prefix: str | None = None
    delimiter: str | None = None
    limit: int | None = None
    ownership: str | None = None
    location: str | None = None
    object_lock: bool = False
    changes_version_limits: bool = False
    inventory_fields: Sequence[str] = ()
    purpose: str | None = None  # see `objstore_core.tenants.policy.purposes`

    @classmethod
    def of_draft(cls, draft: Draft) -> Parameters:
        """For a new object or upload."""
        is_named = draft.is_class_named or draft.storage_class != STANDARD
        return cls(
            conditions=draft.conditions,
            tags=draft.tags,
            acl=draft.acl,
            lock=draft.lock,
            encryption=draft.encryption,
            storage_class=draft.storage_class if is_named else None,
            headers=draft.headers,
        )

    @classmethod
    def of_upload(cls, upload: Upload) -> Parameters:
        """For the later requests of an upload, which do not repeat what its first one said."""
        return cls(
            tags=upload.tags,
            acl=upload.acl,
            lock=Lock(upload.lock_mode, upload.lock_until, upload.lock_hold or None),
            encryption=upload.envelope and upload.envelope.as_request(),
            storage_class=upload.storage_class,
            headers=upload.headers,
            upload_started=upload.initiated,
        )


NO_PARAMETERS = Parameters()


def _given(value: str | None) -> Sequence[str]:
    return () if value is None else (value,)


def _or_default(value: str | None, default: str) -> Sequence[str]:
    return Implied((default,)) if value is None else (value,)


def _version_id(request: AccessRequest) -> Sequence[str]:
    named, version = request.parameters.version_id, request.version
    return _given(version.wire_id if named and version else named)


def _if_none_match(request: AccessRequest) -> Sequence[str]:
    """An entity tag prevents no overwrite, so it must not satisfy a write-once policy."""
    header = request.parameters.conditions.if_none_match
    return ("*",) if header is not None and "*" in tags_of(header) else ()


def _canned_acl(request: AccessRequest) -> Sequence[str]:
    """Grants to groups that amount to a canned ACL count as that ACL."""
    if request.parameters.acl is None:
        return ()
    acl = Acl.loads(request.parameters.acl)
    if acl.canned:
        return (acl.canned,)
    owner = request.bucket or request.caller
    others = {one for one in acl.grants if owner is None or one.grantee != owner.canonical_id}
    return [name for name, grants in CANNED.items() if others and others == set(grants)]


def _grant(permission: str) -> Callable[[AccessRequest], Sequence[str]]:
    header = "x-amz-grant-" + permission.lower().replace("_", "-")

    def values(request: AccessRequest) -> Sequence[str]:
        if request.parameters.acl is None:
            return ()
        acl = Acl.loads(request.parameters.acl)
        grantees = [
            f"uri={grantee}" if grantee in GROUPS else f"id={grantee}"
            for grantee, granted in acl.grants
            if granted == permission and grantee != OWNER and (grantee in GROUPS or not acl.canned)
        ]
        if not grantees:
            return ()
        if acl.canned:
            return Implied((", ".join(grantees),))
        # A policy may also spell the list exactly as the header does.
        sent = None if request.parameters.upload_started else request.client.headers.get(header)
        listed = Grantees.of(grantees, request.parameters.grantee_emails)
        return (listed, *_given(sent and normalize(sent)))

    return values


def _encryption(
    read: Callable[[EncryptionRequest, AccessRequest], str | None], attribute: str
) -> Callable[[AccessRequest], Sequence[str]]:
    def values(request: AccessRequest) -> Sequence[str]:
        asked = request.parameters.encryption
        bucket = request.parameters.bucket_at_start or request.bucket
        is_upload = request.parameters.upload_started is not None
        used = asked
        if bucket is not None and not is_upload:
            used = data_keys.with_defaults(bucket, asked, always=config().encryption.always)
        value = used and read(used, request)
        if not value:
            return ()
        if is_upload:
            return Inherited((value,))
        return (value,) if asked and getattr(asked, attribute) else Implied((value,))

    return values


def _kms_key(used: EncryptionRequest, request: AccessRequest) -> str | None:
    """The key's own ARN, however the request spelled it."""
    if used.mode != SSE_KMS or request.bucket is None:
        return None
    name = DEFAULT_KEY if used.key_id is None else name_of(used.key_id)
    return name and f"arn:aws:kms:{request.bucket.region}:{request.bucket.account_id}:key/{name}"


def _customer_algorithm(request: AccessRequest) -> Sequence[str]:
    asked = request.parameters.encryption
    return (asked.customer_algorithm,) if asked and asked.mode == SSE_C else ()


def _storage_class(request: AccessRequest) -> Sequence[str]:
    name = request.parameters.storage_class
    if request.parameters.upload_started and name == STANDARD:
        return Inherited((name,))
    return _or_default(name, STANDARD)


def _retain_until(request: AccessRequest) -> Sequence[str]:
    until = request.parameters.lock.until
    return () if until is None else (format_date(until),)


def _remaining_days(request: AccessRequest) -> Sequence[str]:
    """An upload keeps the days that it began with, until it is completed."""
    until, started = request.parameters.lock.until, request.parameters.upload_started
    if until is None:
        return ()
    is_completion = request.operation is not None and request.operation.creates_object
    since = clock.now() if started is None or is_completion else started
    return (str(math.ceil((until - since) / timedelta(days=1))),)


def _legal_hold(request: AccessRequest) -> Sequence[str]:
    hold = request.parameters.lock.hold
    return () if hold is None else ("ON" if hold else "OFF",)


def _tag_keys(request: AccessRequest) -> Sequence[str]:
    """Replacing a bucket's tags also acts on those that it removes."""
    keys = [*(request.parameters.tags or ()), *request.parameters.removed_tags]
    if request.action == "s3:PutBucketTagging" and request.bucket is not None:
        stored = request.bucket.configuration.get(BucketTags)
        keys += [key for key in stored.tags if key not in keys] if stored else []
    return keys


def _limit(request: AccessRequest) -> Sequence[str]:
    limit = request.parameters.limit
    return _or_default(None if limit is None else str(limit), str(DEFAULT_LIMIT))


_SSE = "s3:x-amz-server-side-encryption"
# Every key that an operation can have, but for those of single tags.
VALUES: dict[str, Callable[[AccessRequest], Sequence[str]]] = {
    "aws:tagkeys": _tag_keys,
    "s3:delimiter": lambda r: _or_default(r.parameters.delimiter, ""),
    "s3:if-match": lambda r: _given(r.parameters.conditions.if_match),
    "s3:if-none-match": _if_none_match,
    "s3:inventoryaccessibleoptionalfields": lambda r: r.parameters.inventory_fields,
    "s3:locationconstraint": lambda r: _or_default(r.parameters.location, config().s3.region),
    "s3:max-keys": _limit,
    "s3:object-lock-legal-hold": _legal_hold,
    "s3:object-lock-mode": lambda r: _given(r.parameters.lock.mode),
    "s3:object-lock-remaining-retention-days": _remaining_days,
    "s3:object-lock-retain-until-date": _retain_until,
    "s3:objectcreationoperation": lambda r: (
        "true" if r.operation and r.operation.creates_object else "false",
    ),
    "s3:prefix": lambda r: _or_default(r.parameters.prefix, ""),
    "s3:requestobjecttagkeys": lambda r: list(r.parameters.tags or ()),
    "s3:versionid": _version_id,
    "s3:x-amz-acl": _canned_acl,
    "s3:x-amz-copy-source": lambda r: _given(r.parameters.copy_source),
    "s3:x-amz-grant-full-control": _grant("FULL_CONTROL"),
    "s3:x-amz-grant-read": _grant("READ"),
    "s3:x-amz-grant-read-acp": _grant("READ_ACP"),
    "s3:x-amz-grant-write": _grant("WRITE"),
    "s3:x-amz-grant-write-acp": _grant("WRITE_ACP"),
    # No default: policies use this key to demand the header, and S3's test suites expect that.
    "s3:x-amz-metadata-directive": lambda r: _given(r.parameters.metadata_directive),
    "s3:x-amz-object-ownership": lambda r: _or_default(r.parameters.ownership, OBJECT_WRITER),
    _SSE: _encryption(lambda used, _: None if used.mode == SSE_C else used.mode, "mode"),
    f"{_SSE}-aws-kms-key-id": _encryption(_kms_key, "key_id"),
    f"{_SSE}-customer-algorithm": _customer_algorithm,
    "s3:x-amz-storage-class": _storage_class,
    "s3:x-amz-website-redirect-location": lambda r: _given(
        (r.parameters.headers or {}).get(_REDIRECT)
    ),
}
