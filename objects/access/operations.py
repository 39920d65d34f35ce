"""Each operation's required actions and condition keys. Every access check derives from this.

It follows AWS's Service Authorization Reference for S3, under S3's names for the operations. Keys
about the caller, the connection and the bucket (`objects.access.request`) apply to all of them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from buckets.configuration.acl import Acl
from objects.access.parameters import Parameters
from objects.metadata.found import Found
from objects.values.swift_headers import DELETE_AT


@dataclass(frozen=True, slots=True)
class Need:
    """An action that an operation requires, always or only `when` something is asked for."""

    action: str
    # Required instead of `action` if the request names a version.
    versioned: str | None = None
    when: Callable[[Parameters, Found], object] | None = None
    # Part of writing the object, which a bucket ACL's WRITE permission includes.
    is_creating: bool = False


@dataclass(frozen=True, slots=True)
class Operation:
    """`keys` are the condition keys that it acts on. One that ends in a slash takes a tag name."""

    needs: tuple[Need, ...]
    keys: frozenset[str] = frozenset()
    # It acts on an existing version, which is looked up with the caller and the bucket.
    reads_version: bool = False
    # The value of s3:ObjectCreationOperation.
    creates_object: bool = False
    # It reads or changes settings, and reveals no object. Operators keep it under a suspension.
    is_setting: bool = False
    # For the user who began the upload, s3:PutObject is enough.
    is_for_initiator: bool = False


def _keys(names: str) -> frozenset[str]:
    return frozenset(names.split())


VERSION_ID = _keys("s3:versionid")
EXISTING = VERSION_ID | _keys("s3:existingobjecttag/")
_LISTING = _keys("s3:prefix s3:delimiter s3:max-keys")
_BUCKET_TAGS = _keys("aws:requesttag/ aws:tagkeys")
_TAGS = _BUCKET_TAGS | _keys("s3:requestobjecttag/ s3:requestobjecttagkeys")
_ACL = _keys("""
    s3:x-amz-acl s3:x-amz-grant-full-control s3:x-amz-grant-read s3:x-amz-grant-read-acp
    s3:x-amz-grant-write s3:x-amz-grant-write-acp""")
_RETENTION = _keys("""
    s3:object-lock-mode s3:object-lock-retain-until-date s3:object-lock-remaining-retention-days""")
_HOLD = _keys("s3:object-lock-legal-hold")
_NEW_OBJECT = (_TAGS | _ACL | _RETENTION | _HOLD) | _keys("""
    s3:objectcreationoperation s3:x-amz-storage-class s3:x-amz-website-redirect-location
    s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-aws-kms-key-id
    s3:x-amz-server-side-encryption-customer-algorithm""")
_CONDITIONAL = _keys("s3:if-match s3:if-none-match")
_COPY = _keys("s3:x-amz-copy-source")


def _shares(given: Parameters, found: Found) -> bool:
    """Whether the ACL has a grant to anybody but the bucket's owner."""
    owner = found.bucket or found.caller
    owners = [owner.canonical_id] if owner else []
    return given.acl is not None and Acl.loads(given.acl).grants_beyond(*owners)


def _bypasses(given: Parameters, found: Found) -> bool:
    return given.bypass_governance and found.bucket is not None and found.bucket.object_lock


_PUT = (Need("s3:PutObject"),)
_PUT_LOCK = (
    Need("s3:PutObjectRetention", when=lambda given, _: given.lock.mode),
    Need("s3:PutObjectLegalHold", when=lambda given, _: given.lock.hold is not None),
)
_PUT_NEW = (
    *_PUT,
    Need("s3:PutObjectTagging", when=lambda given, _: given.tags, is_creating=True),
    *_PUT_LOCK,
    Need("s3:PutObjectAcl", when=_shares, is_creating=True),
    Need("s3:DeleteObject", when=lambda given, _: given.headers and DELETE_AT in given.headers),
)
_GET = Need("s3:GetObject", "s3:GetObjectVersion")
_BYPASS = Need("s3:BypassGovernanceRetention", when=_bypasses)
_DELETE = Operation(
    (Need("s3:DeleteObject", "s3:DeleteObjectVersion"), _BYPASS), VERSION_ID | {"s3:if-match"}
)


def _on_version(*needs: Need, keys: frozenset[str] = frozenset()) -> Operation:
    return Operation(needs, EXISTING | keys, reads_version=True)


def _part_of_version(verb: str, part: str) -> Need:
    return Need(f"s3:{verb}Object{part}", f"s3:{verb}ObjectVersion{part}")


def _setting(*needs: Need, keys: frozenset[str] = frozenset()) -> Operation:
    return Operation(needs, keys, is_setting=True)


_OBJECTS = {
    "GetObject": _on_version(_GET),
    "HeadObject": _on_version(_GET),
    "SelectObjectContent": _on_version(_GET),
    "GetObjectAttributes": _on_version(_part_of_version("Get", "Attributes"), _GET),
    "PutObject": Operation(_PUT_NEW, _NEW_OBJECT | _CONDITIONAL, creates_object=True),
    "PostObject": Operation(_PUT_NEW, _NEW_OBJECT, creates_object=True),
    "CopyObject": Operation(
        _PUT_NEW,
        _NEW_OBJECT | _CONDITIONAL | _COPY | {"s3:x-amz-metadata-directive"},
        creates_object=True,
    ),
    # What CopyObject and UploadPartCopy need of their source.
    "CopySource": _on_version(
        _GET,
        Need(
            "s3:GetObjectTagging",
            "s3:GetObjectVersionTagging",
            when=lambda given, found: given.copies_tags and found.version and found.version.tags,
        ),
    ),
    # Of the destination. The source needs CopySource and DeleteObject.
    "RenameObject": Operation(
        tuple(need for need in _PUT_NEW if need not in _PUT_LOCK),
        (_NEW_OBJECT - _RETENTION - _HOLD) | _CONDITIONAL | _COPY,
        creates_object=True,
    ),
    "DeleteObject": _DELETE,
    "DeleteObjects": _DELETE,  # for each key
    "GetObjectTagging": _on_version(_part_of_version("Get", "Tagging")),
    "PutObjectTagging": _on_version(_part_of_version("Put", "Tagging"), keys=_TAGS),
    "DeleteObjectTagging": _on_version(_part_of_version("Delete", "Tagging")),
    "GetObjectAcl": _on_version(_part_of_version("Get", "Acl")),
    "PutObjectAcl": _on_version(_part_of_version("Put", "Acl"), keys=_ACL),
    "GetObjectRetention": _on_version(Need("s3:GetObjectRetention")),
    "PutObjectRetention": _on_version(Need("s3:PutObjectRetention"), _BYPASS, keys=_RETENTION),
    "GetObjectLegalHold": _on_version(Need("s3:GetObjectLegalHold")),
    "PutObjectLegalHold": _on_version(Need("s3:PutObjectLegalHold"), keys=_HOLD),
    "RestoreObject": _on_version(Need("s3:RestoreObject")),
    "ReplicateObjects": Operation((Need("s3:ReplicateObject"),)),  # for each item
    "ReplicateObject": Operation(
        (Need("s3:ReplicateObject"),), _NEW_OBJECT | EXISTING, creates_object=True
    ),
}

# The later requests of an upload have the keys of its first one.
_UPLOADS = {
    "CreateMultipartUpload": Operation(_PUT_NEW, _NEW_OBJECT),
    "UploadPart": Operation(_PUT, _NEW_OBJECT),
    "UploadPartCopy": Operation(_PUT, _NEW_OBJECT | _COPY),
    "CompleteMultipartUpload": Operation(_PUT, _NEW_OBJECT | _CONDITIONAL, creates_object=True),
    "AbortMultipartUpload": Operation(
        (Need("s3:AbortMultipartUpload"),), _NEW_OBJECT, is_for_initiator=True
    ),
    "ListParts": Operation(
        (Need("s3:ListMultipartUploadParts"),), _NEW_OBJECT, is_for_initiator=True
    ),
}

_LISTINGS = {
    "ListObjects": Operation((Need("s3:ListBucket"),), _LISTING),
    "ListObjectsV2": Operation((Need("s3:ListBucket"),), _LISTING),
    "ListObjectVersions": Operation((Need("s3:ListBucketVersions"),), _LISTING),
    "ListMultipartUploads": Operation(
        (Need("s3:ListBucketMultipartUploads"),), _LISTING - {"s3:max-keys"}
    ),
    "ListReplicas": Operation((Need("s3:ListBucketVersions"),), _LISTING),
    # S3 has none of these. They reveal keys of the whole bucket.
    "GetReplicationStatus": Operation(
        (Need("s3:GetReplicationConfiguration"), Need("s3:ListBucketVersions")), _LISTING
    ),
    "VerifyReplication": Operation(
        (Need("s3:PutReplicationConfiguration"), Need("s3:ListBucketVersions")), _LISTING
    ),
    "ListEvents": Operation(
        (Need("s3:GetBucketNotification"), Need("s3:ListBucketVersions")), _LISTING
    ),
    # MinIO's. `objects.access.listening` adds to these.
    "ListenBucketNotification": Operation(
        (Need("s3:ListenBucketNotification"),), _keys("s3:prefix")
    ),
    "ListenNotification": Operation((Need("s3:ListenNotification"),), _keys("s3:prefix")),
    "PreviewLifecycle": Operation(
        (Need("s3:PutLifecycleConfiguration"), Need("s3:ListBucketVersions")), _LISTING
    ),
}

_SET_OWNERSHIP = _setting(
    Need("s3:PutBucketOwnershipControls"), keys=_keys("s3:x-amz-object-ownership")
)
_BUCKETS = {
    "CreateBucket": Operation(
        (
            Need("s3:CreateBucket"),
            Need("s3:PutBucketAcl", when=_shares),
            Need("s3:PutBucketOwnershipControls", when=lambda given, _: given.ownership),
            Need("s3:TagResource", when=lambda given, _: given.tags),
            Need("s3:PutBucketObjectLockConfiguration", when=lambda given, _: given.object_lock),
            Need("s3:PutBucketVersioning", when=lambda given, _: given.object_lock),
        ),
        _ACL | _BUCKET_TAGS | _keys("s3:locationconstraint s3:x-amz-object-ownership"),
    ),
    "ForceDeleteBucket": Operation((Need("s3:DeleteBucket"), Need("s3:ForceDeleteBucket"))),
    "PutBucketAcl": _setting(Need("s3:PutBucketAcl"), keys=_ACL),
    "PutBucketOwnershipControls": _SET_OWNERSHIP,
    "DeleteBucketOwnershipControls": _SET_OWNERSHIP,  # back to the default
    "PutBucketTagging": _setting(Need("s3:PutBucketTagging"), keys=_BUCKET_TAGS),
    "DeleteBucketTagging": _setting(Need("s3:PutBucketTagging"), keys=_keys("aws:tagkeys")),
    "TagResource": _setting(Need("s3:TagResource"), keys=_BUCKET_TAGS),
    "UntagResource": _setting(Need("s3:UntagResource"), keys=_keys("aws:tagkeys")),
    "PutBucketInventoryConfiguration": _setting(
        Need("s3:PutInventoryConfiguration"), keys=_keys("s3:inventoryaccessibleoptionalfields")
    ),
    # Limits on versions delete data, as lifecycle rules do.
    "PutBucketVersioning": _setting(
        Need("s3:PutBucketVersioning"),
        Need("s3:PutLifecycleConfiguration", when=lambda given, _: given.changes_version_limits),
    ),
}

# One action, and no keys of their own.
_PLAIN_SETTINGS = {
    "ListBuckets": "s3:ListAllMyBuckets",
    "ListDirectoryBuckets": "s3express:ListAllMyDirectoryBuckets",
    "ListTagsForResource": "s3:ListTagsForResource",
    "HeadBucket": "s3:ListBucket",
    "DeleteBucket": "s3:DeleteBucket",
    "GetBucketLocation": "s3:GetBucketLocation",
    "GetBucketVersioning": "s3:GetBucketVersioning",
    "GetBucketAcl": "s3:GetBucketAcl",
    "GetBucketTagging": "s3:GetBucketTagging",
    "GetBucketPolicy": "s3:GetBucketPolicy",
    "PutBucketPolicy": "s3:PutBucketPolicy",
    "DeleteBucketPolicy": "s3:DeleteBucketPolicy",
    "GetBucketPolicyStatus": "s3:GetBucketPolicyStatus",
    "GetBucketCors": "s3:GetBucketCORS",
    "PutBucketCors": "s3:PutBucketCORS",
    "DeleteBucketCors": "s3:PutBucketCORS",
    "GetBucketLifecycleConfiguration": "s3:GetLifecycleConfiguration",
    "PutBucketLifecycleConfiguration": "s3:PutLifecycleConfiguration",
    "DeleteBucketLifecycle": "s3:PutLifecycleConfiguration",
    "GetBucketWebsite": "s3:GetBucketWebsite",
    "PutBucketWebsite": "s3:PutBucketWebsite",
    "DeleteBucketWebsite": "s3:DeleteBucketWebsite",
    "GetBucketEncryption": "s3:GetEncryptionConfiguration",
    "PutBucketEncryption": "s3:PutEncryptionConfiguration",
    "DeleteBucketEncryption": "s3:PutEncryptionConfiguration",
    "GetObjectLockConfiguration": "s3:GetBucketObjectLockConfiguration",
    "PutObjectLockConfiguration": "s3:PutBucketObjectLockConfiguration",
    "GetPublicAccessBlock": "s3:GetBucketPublicAccessBlock",
    "PutPublicAccessBlock": "s3:PutBucketPublicAccessBlock",
    "DeletePublicAccessBlock": "s3:PutBucketPublicAccessBlock",
    "GetBucketOwnershipControls": "s3:GetBucketOwnershipControls",
    "GetBucketReplication": "s3:GetReplicationConfiguration",
    "PutBucketReplication": "s3:PutReplicationConfiguration",
    "DeleteBucketReplication": "s3:PutReplicationConfiguration",
    "GetBucketLogging": "s3:GetBucketLogging",
    "PutBucketLogging": "s3:PutBucketLogging",
    "GetBucketNotificationConfiguration": "s3:GetBucketNotification",
    "PutBucketNotificationConfiguration": "s3:PutBucketNotification",
    "GetBucketAccelerateConfiguration": "s3:GetAccelerateConfiguration",
    "PutBucketAccelerateConfiguration": "s3:PutAccelerateConfiguration",
    "GetBucketRequestPayment": "s3:GetBucketRequestPayment",
    "PutBucketRequestPayment": "s3:PutBucketRequestPayment",
    "GetBucketDefaultStorageClass": "s3:GetBucketDefaultStorageClass",
    "PutBucketDefaultStorageClass": "s3:PutBucketDefaultStorageClass",
    "ListBucketAnalyticsConfigurations": "s3:GetAnalyticsConfiguration",
    "GetBucketAnalyticsConfiguration": "s3:GetAnalyticsConfiguration",
    "PutBucketAnalyticsConfiguration": "s3:PutAnalyticsConfiguration",
    "DeleteBucketAnalyticsConfiguration": "s3:PutAnalyticsConfiguration",
    "ListBucketInventoryConfigurations": "s3:GetInventoryConfiguration",
    "GetBucketInventoryConfiguration": "s3:GetInventoryConfiguration",
    "DeleteBucketInventoryConfiguration": "s3:PutInventoryConfiguration",
    "ListBucketMetricsConfigurations": "s3:GetMetricsConfiguration",
    "GetBucketMetricsConfiguration": "s3:GetMetricsConfiguration",
    "PutBucketMetricsConfiguration": "s3:PutMetricsConfiguration",
    "DeleteBucketMetricsConfiguration": "s3:PutMetricsConfiguration",
    "ListBucketIntelligentTieringConfigurations": "s3:GetIntelligentTieringConfiguration",
    "GetBucketIntelligentTieringConfiguration": "s3:GetIntelligentTieringConfiguration",
    "PutBucketIntelligentTieringConfiguration": "s3:PutIntelligentTieringConfiguration",
    "DeleteBucketIntelligentTieringConfiguration": "s3:PutIntelligentTieringConfiguration",
    "PutAccountMetadata": "s3:PutBucketTagging",  # Swift's, on every bucket
    "PutContainerMetadata": "s3:PutBucketTagging",
    "GetBucketAbac": "s3:GetBucketAbac",
    "PutBucketAbac": "s3:PutBucketAbac",
    "CreateSession": "s3express:CreateSession",
    "CreateBucketMetadataConfiguration": "s3:CreateBucketMetadataTableConfiguration",
    "GetBucketMetadataConfiguration": "s3:GetBucketMetadataTableConfiguration",
    "DeleteBucketMetadataConfiguration": "s3:DeleteBucketMetadataTableConfiguration",
    "CreateBucketMetadataTableConfiguration": "s3:CreateBucketMetadataTableConfiguration",
    "GetBucketMetadataTableConfiguration": "s3:GetBucketMetadataTableConfiguration",
    "DeleteBucketMetadataTableConfiguration": "s3:DeleteBucketMetadataTableConfiguration",
    "UpdateBucketMetadataAnnotationTableConfiguration": (
        "s3:UpdateBucketMetadataAnnotationTableConfiguration"
    ),
    "UpdateBucketMetadataInventoryTableConfiguration": (
        "s3:UpdateBucketMetadataInventoryTableConfiguration"
    ),
    "UpdateBucketMetadataJournalTableConfiguration": (
        "s3:UpdateBucketMetadataJournalTableConfiguration"
    ),
}

# Refused as not implemented, once they are authorized.
_NOT_SERVED = {
    "WriteGetObjectResponse": Operation((Need("s3-object-lambda:WriteGetObjectResponse"),)),
    "GetPart": Operation((Need("s3:GetObject"),)),
    "GetObjectTorrent": Operation((Need("s3:GetObjectTorrent", "s3:GetObjectVersionTorrent"),)),
    "UpdateObjectEncryption": Operation((Need("s3:UpdateObjectEncryption"),)),
    "ListObjectAnnotations": Operation((Need("s3:ListObjectAnnotations"),)),
    "GetObjectAnnotation": Operation((Need("s3:GetObjectAnnotation"),)),
    "PutObjectAnnotation": Operation((Need("s3:PutObjectAnnotation"),)),
    "DeleteObjectAnnotation": Operation((Need("s3:DeleteObjectAnnotation"),)),
}

OPERATIONS: dict[str, Operation] = {
    **_OBJECTS,
    **_UPLOADS,
    **_LISTINGS,
    **_BUCKETS,
    **{name: _setting(Need(action)) for name, action in _PLAIN_SETTINGS.items()},
    **_NOT_SERVED,
}
