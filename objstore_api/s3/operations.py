"""Every operation of S3, one line each: how it is recognised, and who answers it.

Here: the table. Not here: finding the row a request means (objstore_api.s3.matching), authentication (objstore_api.s3.auth.gate),
the answers themselves (objstore_api.s3.handlers).

Metrics labels and docs/s3-compatibility.md derive from this table. What each operation requires is in
objects.access.operations, under the same name.
"""

# One line for each operation, however long: the table is read by its columns.
# ruff: noqa: E501

from collections.abc import Iterable
from dataclasses import replace

from objects.access.operations import OPERATIONS
from objstore_api.s3.handlers import (
    absent,
    access_logging,
    acl,
    attributes,
    bucket,
    bucket_tagging,
    configuration,
    copying,
    cors,
    delete_objects,
    intelligent_tiering,
    inventory,
    lifecycle,
    listing,
    multipart,
    notifications,
    object_lock,
    object_read,
    object_write,
    parts,
    post_object,
    renaming,
    replication,
    restore,
    select,
    service,
    tagging,
)
from objstore_api.s3.minio import listen
from objstore_api.s3.request.unsupported_headers import refusing_unsupported
from objstore_api.s3.wire import BodyKind, Handler, Level, Operation


def is_implemented(operation: Operation) -> bool:
    """Say whether the operation does what S3 says, rather than refuse or report absence."""
    return not isinstance(operation.handler, absent.StandIn)


def _rows(
    name: str,
    method: str,
    level: Level,
    query: str = "",
    *,
    handler: Handler = absent.not_implemented,
    body: BodyKind = "none",
    optional: str = "",
    header: str = "",
    versioned: bool = False,
    public: bool = False,
    rechecked: bool = False,
) -> Iterable[Operation]:
    """One row, and beside it the row of the same operation upon a version named by its id."""
    row = Operation(
        name=name,
        method=method,
        level=level,
        query=_names(query),
        optional=_names(optional),
        header=header,
        wants_version=not public and OPERATIONS[name].reads_version,
        body=body,
        handler=refusing_unsupported(name, handler),
        public=public,
        rechecked=rechecked,
    )
    yield row
    if versioned:
        yield replace(row, query=(*row.query, "versionId"))


def _names(joined: str) -> tuple[str, ...]:
    return tuple(joined.split("&")) if joined else ()


_row = _rows
_absent = absent.refusing
_empty = absent.answering
_gone = absent.no_content
_GET, _PUT, _DELETE, _POST, _HEAD = "GET", "PUT", "DELETE", "POST", "HEAD"

# fmt: off
_SERVICE: tuple[Iterable[Operation], ...] = (
    _row("ListBuckets", _GET, "service", handler=service.list_buckets),
    _row("ListDirectoryBuckets", _GET, "service", "directory-buckets"),
    _row("Preflight", "OPTIONS", "service", handler=cors.preflight, public=True),
    _row("ListenNotification", _GET, "service", "events", handler=listen.listen),
    _row("WriteGetObjectResponse", _POST, "service", "WriteGetObjectResponse"),
)

# S3 Control's, by the ARN of a bucket: Terraform reads and writes tags with these.
_CONTROL: tuple[Iterable[Operation], ...] = (
    _row("ListTagsForResource", _GET, "control", handler=bucket_tagging.list_tags_for_resource),
    _row("TagResource", _POST, "control", handler=bucket_tagging.tag_resource, body="xml"),
    _row("UntagResource", _DELETE, "control", handler=bucket_tagging.untag_resource),
)

_BUCKET: tuple[Iterable[Operation], ...] = (
    _row("CreateBucket", _PUT, "bucket", handler=bucket.create_bucket, body="xml"),
    _row("HeadBucket", _HEAD, "bucket", handler=bucket.head_bucket),
    _row("DeleteBucket", _DELETE, "bucket", handler=bucket.delete_bucket),
    _row("ListObjects", _GET, "bucket", handler=listing.list_objects),
    _row("ListObjectsV2", _GET, "bucket", "list-type", handler=listing.list_objects_v2),
    _row("ListObjectVersions", _GET, "bucket", "versions", handler=listing.list_object_versions),
    _row("ListMultipartUploads", _GET, "bucket", "uploads", handler=multipart.list_multipart_uploads),
    _row("DeleteObjects", _POST, "bucket", "delete", handler=delete_objects.delete_objects, body="xml"),
    _row("PostObject", _POST, "bucket", handler=post_object.post_object, body="form", public=True),
    _row("Preflight", "OPTIONS", "bucket", handler=cors.preflight, public=True),
    _row("GetBucketLocation", _GET, "bucket", "location", handler=bucket.get_bucket_location),
    _row("GetBucketVersioning", _GET, "bucket", "versioning", handler=bucket.get_bucket_versioning),
    _row("PutBucketVersioning", _PUT, "bucket", "versioning", handler=bucket.put_bucket_versioning, body="xml"),
    _row("GetBucketAcl", _GET, "bucket", "acl", handler=acl.get_bucket_acl),
    _row("PutBucketAcl", _PUT, "bucket", "acl", handler=acl.put_bucket_acl, body="xml"),
    _row("GetBucketTagging", _GET, "bucket", "tagging", handler=bucket_tagging.get_bucket_tagging),
    _row("PutBucketTagging", _PUT, "bucket", "tagging", handler=bucket_tagging.put_bucket_tagging, body="xml"),
    _row("DeleteBucketTagging", _DELETE, "bucket", "tagging", handler=bucket_tagging.delete_bucket_tagging),
    _row("GetBucketPolicy", _GET, "bucket", "policy", handler=configuration.POLICY.get),
    _row("PutBucketPolicy", _PUT, "bucket", "policy", handler=configuration.POLICY.put, body="xml"),
    _row("DeleteBucketPolicy", _DELETE, "bucket", "policy", handler=configuration.POLICY.delete),
    _row("GetBucketPolicyStatus", _GET, "bucket", "policyStatus", handler=configuration.get_policy_status),
    _row("GetBucketCors", _GET, "bucket", "cors", handler=configuration.CORS.get),
    _row("PutBucketCors", _PUT, "bucket", "cors", handler=configuration.CORS.put, body="xml"),
    _row("DeleteBucketCors", _DELETE, "bucket", "cors", handler=configuration.CORS.delete),
    _row("GetBucketLifecycleConfiguration", _GET, "bucket", "lifecycle", handler=lifecycle.get),
    _row("PutBucketLifecycleConfiguration", _PUT, "bucket", "lifecycle", handler=lifecycle.put, body="xml"),
    _row("DeleteBucketLifecycle", _DELETE, "bucket", "lifecycle", handler=lifecycle.delete),
    _row("GetBucketWebsite", _GET, "bucket", "website", handler=configuration.WEBSITE.get),
    _row("PutBucketWebsite", _PUT, "bucket", "website", handler=configuration.WEBSITE.put, body="xml"),
    _row("DeleteBucketWebsite", _DELETE, "bucket", "website", handler=configuration.WEBSITE.delete),
    _row("GetBucketEncryption", _GET, "bucket", "encryption", handler=configuration.ENCRYPTION.get),
    _row("PutBucketEncryption", _PUT, "bucket", "encryption", handler=configuration.ENCRYPTION.put, body="xml"),
    _row("DeleteBucketEncryption", _DELETE, "bucket", "encryption", handler=configuration.ENCRYPTION.delete),
    _row("GetObjectLockConfiguration", _GET, "bucket", "object-lock", handler=object_lock.get_configuration),
    _row("PutObjectLockConfiguration", _PUT, "bucket", "object-lock", handler=object_lock.put_configuration, body="xml"),
    _row("GetPublicAccessBlock", _GET, "bucket", "publicAccessBlock", handler=configuration.PUBLIC_ACCESS.get),
    _row("PutPublicAccessBlock", _PUT, "bucket", "publicAccessBlock", handler=configuration.PUBLIC_ACCESS.put, body="xml"),
    _row("DeletePublicAccessBlock", _DELETE, "bucket", "publicAccessBlock", handler=configuration.PUBLIC_ACCESS.delete),
    _row("GetBucketOwnershipControls", _GET, "bucket", "ownershipControls", handler=bucket.get_bucket_ownership),
    _row("PutBucketOwnershipControls", _PUT, "bucket", "ownershipControls", handler=bucket.put_bucket_ownership, body="xml"),
    _row("DeleteBucketOwnershipControls", _DELETE, "bucket", "ownershipControls", handler=bucket.delete_bucket_ownership),
    _row("GetBucketReplication", _GET, "bucket", "replication", handler=replication.get_rules),
    _row("PutBucketReplication", _PUT, "bucket", "replication", handler=replication.put_rules, body="xml"),
    _row("DeleteBucketReplication", _DELETE, "bucket", "replication", handler=replication.delete_rules),
    _row("GetReplicationProtocol", _GET, "service", "objstore-replica", handler=replication.get_protocol, public=True),
    _row("ListReplicas", _GET, "bucket", "objstore-replica", handler=replication.list_replicas),
    _row("ReplicateObjects", _POST, "bucket", "objstore-replica", handler=replication.put_replicas, body="replica"),
    _row("ReplicateObject", _POST, "object", "objstore-replica", handler=replication.put_replica, body="replica"),
    _row("GetBucketLogging", _GET, "bucket", "logging", handler=access_logging.get_logging),
    _row("PutBucketLogging", _PUT, "bucket", "logging", handler=access_logging.put_logging, body="xml"),
    _row("GetBucketNotificationConfiguration", _GET, "bucket", "notification", handler=notifications.get_notifications),
    _row("PutBucketNotificationConfiguration", _PUT, "bucket", "notification", handler=notifications.put_notifications, body="xml"),
    _row("ListenBucketNotification", _GET, "bucket", "events", handler=listen.listen),
    _row("GetBucketAccelerateConfiguration", _GET, "bucket", "accelerate", handler=_empty("AccelerateConfiguration")),
    _row("PutBucketAccelerateConfiguration", _PUT, "bucket", "accelerate"),
    _row("GetBucketRequestPayment", _GET, "bucket", "requestPayment", handler=_empty("RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>")),
    _row("PutBucketRequestPayment", _PUT, "bucket", "requestPayment", handler=bucket.put_bucket_request_payment, body="xml"),
    _row("GetBucketDefaultStorageClass", _GET, "bucket", "default-storage-class", handler=_empty("DefaultStorageClassConfiguration", "<DefaultStorageClass>STANDARD</DefaultStorageClass>")),
    _row("PutBucketDefaultStorageClass", _PUT, "bucket", "default-storage-class"),
    _row("ListBucketAnalyticsConfigurations", _GET, "bucket", "analytics", handler=_empty("ListBucketAnalyticsConfigurationsResult", "<IsTruncated>false</IsTruncated>")),
    _row("GetBucketAnalyticsConfiguration", _GET, "bucket", "analytics&id", handler=_absent("NoSuchConfiguration")),
    _row("PutBucketAnalyticsConfiguration", _PUT, "bucket", "analytics&id"),
    _row("DeleteBucketAnalyticsConfiguration", _DELETE, "bucket", "analytics&id", handler=_gone),
    _row("ListBucketInventoryConfigurations", _GET, "bucket", "inventory", handler=inventory.list_inventories),
    _row("GetBucketInventoryConfiguration", _GET, "bucket", "inventory&id", handler=inventory.get_inventory),
    _row("PutBucketInventoryConfiguration", _PUT, "bucket", "inventory&id", handler=inventory.put_inventory, body="xml"),
    _row("DeleteBucketInventoryConfiguration", _DELETE, "bucket", "inventory&id", handler=inventory.delete_inventory),
    _row("ListBucketMetricsConfigurations", _GET, "bucket", "metrics", handler=_empty("ListMetricsConfigurationsResult", "<IsTruncated>false</IsTruncated>")),
    _row("GetBucketMetricsConfiguration", _GET, "bucket", "metrics&id", handler=_absent("NoSuchConfiguration")),
    _row("PutBucketMetricsConfiguration", _PUT, "bucket", "metrics&id"),
    _row("DeleteBucketMetricsConfiguration", _DELETE, "bucket", "metrics&id", handler=_gone),
    _row("ListBucketIntelligentTieringConfigurations", _GET, "bucket", "intelligent-tiering", handler=intelligent_tiering.list_configurations),
    _row("GetBucketIntelligentTieringConfiguration", _GET, "bucket", "intelligent-tiering&id", handler=intelligent_tiering.get_configuration),
    _row("PutBucketIntelligentTieringConfiguration", _PUT, "bucket", "intelligent-tiering&id", handler=intelligent_tiering.put_configuration, body="xml"),
    _row("DeleteBucketIntelligentTieringConfiguration", _DELETE, "bucket", "intelligent-tiering&id", handler=intelligent_tiering.delete_configuration),
    _row("GetBucketAbac", _GET, "bucket", "abac"),
    _row("PutBucketAbac", _PUT, "bucket", "abac"),
    _row("CreateSession", _GET, "bucket", "session"),
    _row("CreateBucketMetadataConfiguration", _POST, "bucket", "metadataConfiguration"),
    _row("GetBucketMetadataConfiguration", _GET, "bucket", "metadataConfiguration"),
    _row("DeleteBucketMetadataConfiguration", _DELETE, "bucket", "metadataConfiguration"),
    _row("CreateBucketMetadataTableConfiguration", _POST, "bucket", "metadataTable"),
    _row("GetBucketMetadataTableConfiguration", _GET, "bucket", "metadataTable"),
    _row("DeleteBucketMetadataTableConfiguration", _DELETE, "bucket", "metadataTable"),
    _row("UpdateBucketMetadataAnnotationTableConfiguration", _PUT, "bucket", "metadataAnnotationTable"),
    _row("UpdateBucketMetadataInventoryTableConfiguration", _PUT, "bucket", "metadataInventoryTable"),
    _row("UpdateBucketMetadataJournalTableConfiguration", _PUT, "bucket", "metadataJournalTable"),
)

_OBJECT: tuple[Iterable[Operation], ...] = (
    _row("GetObject", _GET, "object", handler=object_read.get_object, versioned=True, optional="partNumber"),
    _row("HeadObject", _HEAD, "object", handler=object_read.head_object, versioned=True, optional="partNumber"),
    _row("PutObject", _PUT, "object", handler=object_write.put_object, body="payload", rechecked=True),
    _row("CopyObject", _PUT, "object", handler=copying.copy_object, header="x-amz-copy-source"),
    _row("DeleteObject", _DELETE, "object", handler=object_write.delete_object, versioned=True, rechecked=True),
    _row("Preflight", "OPTIONS", "object", handler=cors.preflight, public=True),
    _row("GetObjectAttributes", _GET, "object", "attributes", handler=attributes.get_object_attributes, versioned=True),
    _row("GetObjectTagging", _GET, "object", "tagging", handler=tagging.get_object_tagging, versioned=True),
    _row("PutObjectTagging", _PUT, "object", "tagging", handler=tagging.put_object_tagging, body="xml", versioned=True),
    _row("DeleteObjectTagging", _DELETE, "object", "tagging", handler=tagging.delete_object_tagging, versioned=True),
    _row("GetObjectAcl", _GET, "object", "acl", handler=acl.get_object_acl, versioned=True),
    _row("PutObjectAcl", _PUT, "object", "acl", handler=acl.put_object_acl, body="xml", versioned=True),
    _row("CreateMultipartUpload", _POST, "object", "uploads", handler=multipart.create_multipart_upload),
    _row("UploadPart", _PUT, "object", "partNumber&uploadId", handler=parts.upload_part, body="payload"),
    _row("UploadPartCopy", _PUT, "object", "partNumber&uploadId", handler=copying.upload_part_copy, header="x-amz-copy-source"),
    _row("CompleteMultipartUpload", _POST, "object", "uploadId", handler=multipart.complete_multipart_upload, body="xml"),
    _row("AbortMultipartUpload", _DELETE, "object", "uploadId", handler=multipart.abort_multipart_upload),
    _row("ListParts", _GET, "object", "uploadId", handler=parts.list_parts),
    _row("GetPart", _GET, "object", "part&partNumber&uploadId"),
    _row("GetObjectRetention", _GET, "object", "retention", handler=object_lock.get_retention, versioned=True),
    _row("PutObjectRetention", _PUT, "object", "retention", handler=object_lock.put_retention, body="xml", versioned=True),
    _row("GetObjectLegalHold", _GET, "object", "legal-hold", handler=object_lock.get_legal_hold, versioned=True),
    _row("PutObjectLegalHold", _PUT, "object", "legal-hold", handler=object_lock.put_legal_hold, body="xml", versioned=True),
    _row("GetObjectTorrent", _GET, "object", "torrent", handler=absent.torrent, versioned=True),
    _row("RestoreObject", _POST, "object", "restore", versioned=True, handler=restore.restore_object, body="xml"),
    _row("SelectObjectContent", _POST, "object", "select&select-type", handler=select.select_object_content, body="xml", versioned=True),
    _row("RenameObject", _PUT, "object", "renameObject", handler=renaming.rename_object),
    _row("UpdateObjectEncryption", _PUT, "object", "encryption", versioned=True),
    _row("ListObjectAnnotations", _GET, "object", "annotation", versioned=True),
    _row("GetObjectAnnotation", _GET, "object", "annotation&annotationName", versioned=True),
    _row("PutObjectAnnotation", _PUT, "object", "annotation&annotationName", versioned=True),
    _row("DeleteObjectAnnotation", _DELETE, "object", "annotation&annotationName", versioned=True),
)
# fmt: on

TABLE: tuple[Operation, ...] = tuple(
    row for rows in (*_SERVICE, *_CONTROL, *_BUCKET, *_OBJECT) for row in rows
)
