"""A request for each operation on each API, with the actions and condition keys that AWS documents.

The expectations are written out here, apart from the table that they check.
"""

import base64
import hashlib
from dataclasses import dataclass, field
from urllib.parse import urlencode

from tests.support.select import select_bodies

UNTIL = "2999-01-01T00:00:00.000Z"
GROUP = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
SSE = "s3:x-amz-server-side-encryption"
# Stands for any value that is not empty.
SOME = "?*"


@dataclass
class Case:
    """`{name}` in a path, header or body stands for an attribute of the test's world."""

    operation: str
    api: str
    request: str
    actions: str
    keys: dict = field(default_factory=dict)
    body: object = ""
    headers: dict = field(default_factory=dict)
    # For a request that is authorized, but has nothing to act on.
    status: int | None = None
    # A key of the bucket on which everything is allowed, such as the source of a rename.
    granted: str | None = None

    def __str__(self):
        return f"{self.operation} {self.api} {self.request}"


def checked(body):
    return {"content-md5": base64.b64encode(hashlib.md5(body.encode()).digest()).decode()}


def both(operation, method, s3, rest, actions, keys=None, *, bodies=("", b""), **more):
    """`s3` and `rest` are the paths below the bucket; None if that API lacks the operation."""
    paths = {
        "s3": s3 is not None and "/{bucket}" + s3,
        "rest": rest is not None and "buckets/{bucket}" + rest,
    }
    return [
        Case(operation, api, f"{method} {path}", actions, keys or {}, body, **more)
        for (api, path), body in zip(paths.items(), bodies, strict=True)
        if path
    ]


MANAGED = {"x-amz-server-side-encryption": "aws:kms"}
MANAGED["x-amz-server-side-encryption-aws-kms-key-id"] = "alias/aws/s3"
LOCK = {
    "x-amz-object-lock-mode": "GOVERNANCE",
    "x-amz-object-lock-retain-until-date": UNTIL,
    "x-amz-object-lock-legal-hold": "ON",
}
NEW = (
    MANAGED
    | LOCK
    | {
        "x-amz-acl": "authenticated-read",
        "x-amz-storage-class": "STANDARD_IA",
        "x-amz-tagging": "Team=red",
    }
)
REDIRECT = {"x-amz-website-redirect-location": "/there"}
ONCE = {"if-none-match": "*"}
BYPASS = {"x-amz-bypass-governance-retention": "true"}

BUCKET_TAGS = {"aws:RequestTag/team": "red", "aws:TagKeys": "Team"}
TAGS = BUCKET_TAGS | {"s3:RequestObjectTag/team": "red", "s3:RequestObjectTagKeys": "Team"}
ACL = {"s3:x-amz-acl": "authenticated-read", "s3:x-amz-grant-read": f"uri={GROUP}"}
RETENTION = {
    "s3:object-lock-mode": "GOVERNANCE",
    "s3:object-lock-retain-until-date": UNTIL,
    "s3:object-lock-remaining-retention-days": "3?????",
}
HOLD = {"s3:object-lock-legal-hold": "ON"}
ENCRYPTION = {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "arn:aws:kms:us-east-1:*:key/default"}
OBJECT = TAGS | ACL | RETENTION | HOLD | ENCRYPTION | {"s3:x-amz-storage-class": "STANDARD_IA"}
CREATES, PREPARES = ({"s3:ObjectCreationOperation": value} for value in ("true", "false"))
REDIRECTS = {"s3:x-amz-website-redirect-location": "/there"}
IS_ONCE = {"s3:if-none-match": "${*}"}
UPLOAD = OBJECT | REDIRECTS | PREPARES
PLAIN = {"s3:x-amz-storage-class": "STANDARD"}
OLD = {"s3:ExistingObjectTag/team": "old"}
NAMED = {"s3:VersionId": "{version}"}
LISTING = {"s3:prefix": "k", "s3:delimiter": "/", "s3:max-keys": "5"}
WHOLE_BUCKET = {"s3:prefix": "", "s3:delimiter": "", "s3:max-keys": "1000"}
PREFIX = WHOLE_BUCKET | {"s3:prefix": "k"}

PUT_NEW = "PutObject PutObjectTagging PutObjectAcl PutObjectRetention PutObjectLegalHold"
TAG_SET = "<TagSet><Tag><Key>Team</Key><Value>red</Value></Tag></TagSet>"
TAGGING = (f"<Tagging>{TAG_SET}</Tagging>", {"tags": {"Team": "red"}})
GRANTS = (
    '<AccessControlPolicy xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">'
    "<Owner><ID>{owner}</ID></Owner><AccessControlList>"
    f'<Grant><Grantee xsi:type="Group"><URI>{GROUP}</URI></Grantee><Permission>READ</Permission>'
    "</Grant></AccessControlList></AccessControlPolicy>",
    {"grants": [{"type": "uri", "grantee": GROUP, "permission": "READ"}]},
)
RETAIN = (
    f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{UNTIL}</RetainUntilDate></Retention>",
    {"mode": "GOVERNANCE", "retain_until": UNTIL},
)
PLACE_HOLD = ("<LegalHold><Status>ON</Status></LegalHold>", {"legal_hold": True})
COMPLETE = (
    "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{part}</ETag></Part>"
    "</CompleteMultipartUpload>"
)
DELETE_MANY = "<Delete><Object><Key>k</Key><ETag>*</ETag></Object></Delete>"
COPY = {"x-amz-copy-source": "{free}/k"}
COPIED = {"s3:x-amz-copy-source": "{free}/k"}
AS_SOURCE = TAGS | PLAIN | CREATES | COPIED
RENAMED = AS_SOURCE | IS_ONCE | {"s3:x-amz-copy-source": "{bucket}/k"}
RENAMED |= {"aws:RequestTag/team": "old", "s3:RequestObjectTag/team": "old"}


def on_version(operation, method, s3, rest, actions, by_id, keys=None, **more):
    """The operation on a key's current version, and on one that is named by its id."""
    keys, version = OLD | (keys or {}), "versionId={version}"
    s3_by_id = s3 and f"{s3}{'&' if '?' in s3 else '?'}{version}"
    return [
        *both(operation, method, s3, rest, actions, keys, **more),
        *both(
            operation, method, s3_by_id, rest and f"{rest}?{version}", by_id, keys | NAMED, **more
        ),
    ]


def part_of_object(verb, part, **more):
    method, s3, rest = verb.upper(), f"/k?{part.lower()}=", {"Tagging": "tags", "Acl": "acl"}[part]
    name, by_id = f"{verb}Object{part}", f"{verb}ObjectVersion{part}"
    return on_version(name, method, s3, f"/object-{rest}/k", name, by_id, **more)


def part_of_lock(verb, part, path, extra="", **more):
    name = f"{verb}Object{part}"
    actions = f"{name} {extra}"
    return on_version(
        name, verb.upper(), f"/k?{path}=", f"/object-{path}/k", actions, actions, **more
    )


def batch(operation, actions, keys, kind, **item):
    body = {"operation": kind, "operations": [{"bucket": "{bucket}", "key": "k", **item}]}
    return Case(operation, "rest", "POST batch", actions, keys, body)


GET, GET_BY_ID = "GetObject", "GetObjectVersion"
OBJECTS = [
    *on_version("GetObject", "GET", "/k", "/objects/k", GET, GET_BY_ID),
    *on_version("HeadObject", "HEAD", "/k", "/objects/k", GET, GET_BY_ID),
    *on_version("GetObject", "GET", None, "/object-shards/k", GET, GET_BY_ID),
    Case("GetObject", "rest", "POST presign", GET, OLD, {"bucket": "{bucket}", "key": "k"}),
    *on_version(
        "GetObjectAttributes", "GET", "/k?attributes=", None,
        f"GetObjectAttributes {GET}", f"GetObjectVersionAttributes {GET_BY_ID}",
        headers={"x-amz-object-attributes": "ETag"},
    ),
    *on_version(
        "SelectObjectContent", "POST", "/k?select=&select-type=2", "/select", GET, GET_BY_ID,
        bodies=select_bodies("k"),
    ),
    *part_of_object("Get", "Tagging"),
    *part_of_object("Put", "Tagging", keys=TAGS, bodies=TAGGING),
    *part_of_object("Delete", "Tagging"),
    *part_of_object("Get", "Acl"),
    *part_of_object("Put", "Acl", keys=ACL, bodies=GRANTS),
    *part_of_lock("Get", "Retention", "retention"),
    *part_of_lock("Put", "Retention", "retention", "BypassGovernanceRetention",
                  keys=RETENTION, bodies=RETAIN, headers=BYPASS),
    *part_of_lock("Get", "LegalHold", "legal-hold"),
    *part_of_lock("Put", "LegalHold", "legal-hold", keys=HOLD, bodies=PLACE_HOLD),
    *on_version(
        "RestoreObject", "POST", "/cold?restore=", None, "RestoreObject", "RestoreObject",
        bodies=("<RestoreRequest><Days>1</Days></RestoreRequest>", None),
    )[:1],
    *both("RestoreObject", "POST", None, "/archive/restore", "RestoreObject", OLD,
          bodies=(None, {"key": "cold", "days": 1})),
    *both("PutObject", "PUT", "/new", None, PUT_NEW, OBJECT | REDIRECTS | CREATES | IS_ONCE,
          headers=NEW | REDIRECT | ONCE),
    *both("PutObject", "PUT", None, "/objects/new", PUT_NEW, OBJECT | CREATES | IS_ONCE,
          headers=NEW | ONCE),
    *both("PutObject", "PUT", "/k", "/objects/k", "PutObject",
          PLAIN | CREATES | {"s3:if-match": SOME}, headers={"if-match": "*", "if-none-match": "x"}),
    Case("PostObject", "form", "POST /{bucket}", PUT_NEW, OBJECT | REDIRECTS | CREATES,
         body={n: v for n, v in (NEW | REDIRECT).items() if n != "x-amz-tagging"}
         | {"tagging": TAGGING[0]}),
    *both("CopyObject", "PUT", "/new", None, PUT_NEW,
          OBJECT | REDIRECTS | CREATES | IS_ONCE | COPIED
          | {"s3:x-amz-metadata-directive": "REPLACE"},
          headers=NEW | REDIRECT | ONCE | COPY
          | {"x-amz-metadata-directive": "REPLACE", "x-amz-tagging-directive": "REPLACE"}),
    # The copy gets its source's tags, whatever the header says.
    *both("CopyObject", "PUT", "/new", None, "PutObject PutObjectTagging",
          AS_SOURCE, headers=COPY | {"x-amz-tagging": "Team=blue"}),
    batch("CopyObject", "PutObject PutObjectTagging", AS_SOURCE,
          "copy", bucket="{free}", dest_bucket="{bucket}", dest_key="new"),
    Case("RenameObject", "s3", "PUT /{bucket}/new?renameObject=", "PutObject PutObjectTagging",
         RENAMED, headers={"x-amz-rename-source": "k"} | ONCE, granted="k"),
    Case("RenameObject", "rest", "POST buckets/{bucket}/rename", "PutObject PutObjectTagging",
         RENAMED, {"key": "k", "dest_key": "new", "overwrite": False}, granted="k"),
    Case("CopySource", "s3", "PUT /{free}/new", f"{GET} GetObjectTagging", OLD,
         headers={"x-amz-copy-source": "{bucket}/k"} | NEW),
    Case("CopySource", "s3", "PUT /{free}/new", f"{GET_BY_ID} GetObjectVersionTagging", OLD | NAMED,
         headers={"x-amz-copy-source": "{bucket}/k?versionId={version}"}),
    batch("CopySource", f"{GET} GetObjectTagging", OLD, "copy",
          dest_bucket="{free}", dest_key="new"),
    *both("DeleteObject", "DELETE", "/k", "/objects/k", "DeleteObject", {"s3:if-match": SOME},
          headers={"if-match": "*"} | BYPASS),
    *both("DeleteObject", "DELETE", "/k?versionId={version}", "/objects/k?versionId={version}",
          "DeleteObjectVersion BypassGovernanceRetention", NAMED, headers=BYPASS),
    batch("DeleteObject", "DeleteObject", {}, "delete"),
    *both("DeleteObjects", "POST", "?delete=", None, "DeleteObject", {"s3:if-match": SOME},
          bodies=(DELETE_MANY, None), headers=checked(DELETE_MANY)),
]  # fmt: skip

PART = "/open?partNumber=2&uploadId={upload}"
RESUMABLE = "uploads/{upload}-4-4"
UPLOADS = [
    *both("CreateMultipartUpload", "POST", "/new?uploads=", None, PUT_NEW, UPLOAD,
          headers=NEW | REDIRECT | ONCE),
    Case("CreateMultipartUpload", "rest", "POST uploads",
         "PutObject PutObjectTagging PutObjectRetention PutObjectLegalHold",
         TAGS | RETENTION | HOLD | ENCRYPTION | PLAIN | PREPARES,
         {"bucket": "{bucket}", "key": "new", "total_size": 1, "tags": {"Team": "red"}},
         MANAGED | LOCK),
    *both("UploadPart", "PUT", PART, None, "PutObject", UPLOAD, headers={"x-amz-acl": "private"}),
    Case("UploadPart", "rest", f"PUT {RESUMABLE}/parts/1", "PutObject", UPLOAD, b"part"),
    *both("UploadPartCopy", "PUT", PART, None, "PutObject", UPLOAD | COPIED, headers=COPY),
    *both("CompleteMultipartUpload", "POST", "/open?uploadId={upload}", None, "PutObject",
          UPLOAD | CREATES | IS_ONCE, bodies=(COMPLETE, None), headers=ONCE),
    *both("AbortMultipartUpload", "DELETE", "/open?uploadId={upload}", None,
          "AbortMultipartUpload", UPLOAD),
    Case("AbortMultipartUpload", "rest", f"DELETE {RESUMABLE}", "AbortMultipartUpload", UPLOAD),
    *both("ListParts", "GET", "/open?uploadId={upload}", None, "ListMultipartUploadParts", UPLOAD),
    Case("ListParts", "rest", f"GET {RESUMABLE}", "ListMultipartUploadParts", UPLOAD),
]  # fmt: skip

S3_PAGE = urlencode({"prefix": "k", "delimiter": "/", "max-keys": 5})
REST_PAGE = urlencode({"prefix": "k", "delimiter": "/", "limit": 5})
VERSIONS = "ListBucketVersions"
LISTINGS = [
    *both("ListObjects", "GET", f"?{S3_PAGE}", f"/objects?{REST_PAGE}", "ListBucket", LISTING),
    *both("ListObjects", "GET", "", None, "ListBucket", WHOLE_BUCKET),
    *both("ListObjects", "GET", None, "/search?prefix=k&limit=1000", "ListBucket", PREFIX),
    *both("ListObjectsV2", "GET", f"?list-type=2&{S3_PAGE}", None, "ListBucket", LISTING),
    *both("ListObjectVersions", "GET", f"?versions=&{S3_PAGE}", f"/versions?{REST_PAGE}",
          VERSIONS, LISTING),
    *both("ListObjectVersions", "GET", None, "/versions/statistics?prefix=k", VERSIONS, PREFIX),
    *both("ListMultipartUploads", "GET", f"?uploads=&{S3_PAGE}", None,
          "ListBucketMultipartUploads", {"s3:prefix": "k", "s3:delimiter": "/"}),
    *both("ListEvents", "GET", None, "/events", f"GetBucketNotification {VERSIONS}", WHOLE_BUCKET),
    *both("PreviewLifecycle", "POST", None, "/lifecycle/dry-run",
          f"PutLifecycleConfiguration {VERSIONS}", WHOLE_BUCKET),
    *both("GetReplicationStatus", "GET", None, "/replication/status",
          f"GetReplicationConfiguration {VERSIONS}", WHOLE_BUCKET),
    *both("VerifyReplication", "POST", None, "/replication/verify",
          f"PutReplicationConfiguration {VERSIONS}", WHOLE_BUCKET),
]  # fmt: skip

CREATE = (
    "CreateBucket PutBucketAcl PutBucketOwnershipControls TagResource"
    " PutBucketObjectLockConfiguration PutBucketVersioning"
)
OWNERSHIP = {"s3:x-amz-object-ownership": "BucketOwnerPreferred"}
CREATED = ACL | BUCKET_TAGS | OWNERSHIP | {"s3:LocationConstraint": "us-east-1"}
BY_ARN = "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3A{bucket}"
ACCOUNT = {"x-amz-account-id": "{account}"}
TAG_LIST = TAG_SET.replace("TagSet", "Tags")
STAGE = {"aws:TagKeys": "stage"}
BUCKETS = [
    Case("CreateBucket", "s3", "PUT /{bucket}-new", CREATE, CREATED,
         f"<CreateBucketConfiguration>{TAG_LIST}</CreateBucketConfiguration>",
         {"x-amz-acl": "authenticated-read", "x-amz-bucket-object-lock-enabled": "true",
          "x-amz-object-ownership": "BucketOwnerPreferred"}),
    Case("CreateBucket", "rest", "PUT buckets/{bucket}-new", CREATE, CREATED,
         {"acl": "authenticated-read", "object_lock": True, "tags": {"Team": "red"},
          "ownership": "BucketOwnerPreferred"}),
    Case("PutBucketInventoryConfiguration", "rest", "PUT buckets/{bucket}/inventory",
         "PutInventoryConfiguration", {"s3:InventoryAccessibleOptionalFields": "Size"},
         {"reports": [{"id": "r", "destination_bucket": "{free}", "optional_fields": ["Size"]}]}),
    *both("PutBucketAcl", "PUT", "?acl=", "/acl", "PutBucketAcl", ACL, bodies=GRANTS),
    *both("PutBucketOwnershipControls", "PUT", "?ownershipControls=", "/ownership",
          "PutBucketOwnershipControls", OWNERSHIP,
          bodies=("<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred"
                  "</ObjectOwnership></Rule></OwnershipControls>",
                  {"ownership": "BucketOwnerPreferred"})),
    *both("DeleteBucketOwnershipControls", "DELETE", "?ownershipControls=", "/ownership",
          "PutBucketOwnershipControls", {"s3:x-amz-object-ownership": "ObjectWriter"}),
    # Replacing the set removes the tag `stage`.
    *both("PutBucketTagging", "PUT", "?tagging=", "/tags", "PutBucketTagging", BUCKET_TAGS | STAGE,
          bodies=TAGGING),
    *both("DeleteBucketTagging", "DELETE", "?tagging=", "/tags", "PutBucketTagging", STAGE),
    Case("TagResource", "s3", f"POST {BY_ARN}", "TagResource", BUCKET_TAGS,
         f"<TagResourceRequest>{TAG_LIST}</TagResourceRequest>", ACCOUNT),
    Case("UntagResource", "s3", f"DELETE {BY_ARN}?tagKeys=stage", "UntagResource", STAGE,
         headers=ACCOUNT),
    *both("PutBucketVersioning", "PUT", "?versioning=", "/versioning", "PutBucketVersioning",
          bodies=("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
                  {"enabled": True})),
    *both("PutBucketVersioning", "PUT", None, "/versioning",
          "PutBucketVersioning PutLifecycleConfiguration",
          bodies=(None, {"enabled": True, "max_versions": 9})),
    # It lists nothing, so its parameters must satisfy no condition.
    *both("HeadBucket", "HEAD", f"?{S3_PAGE}", "", "ListBucket"),
    *both("HeadBucket", "GET", None, "/usage", "ListBucket"),
    *both("HeadBucket", "GET", None, "/limits", "ListBucket"),
    *both("HeadBucket", "GET", None, "/redundancy", "ListBucket"),
    *both("HeadBucket", "GET", None, "/storage", "ListBucket"),
    *both("DeleteBucket", "DELETE", "", "", "DeleteBucket", status=409),
    *both("GetBucketPolicyStatus", "GET", "?policyStatus=", "/policy-status",
          "GetBucketPolicyStatus"),
]  # fmt: skip

# The REST routes of settings that have no keys: the action that reads one, and a body to set it.
# tests/objstore_api/s3/live/test_isolation_matrix.py has the actions of all of them on the S3 API.
STATEMENT = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObjectTorrent"}
STATEMENT["Resource"] = "arn:aws:s3:::{bucket}/*"
BLOCKS = (
    "block_public_acls",
    "ignore_public_acls",
    "block_public_policy",
    "restrict_public_buckets",
)
REST_SETTINGS = {
    "acl": ("BucketAcl", None),
    "cors": ("BucketCORS", {"rules": [{"allowed_origins": ["*"], "allowed_methods": ["GET"]}]}),
    "encryption": ("EncryptionConfiguration", {"algorithm": "AES256"}),
    "intelligent-tiering": (
        "IntelligentTieringConfiguration",
        {"rules": [{"id": "a", "archive_days": 90}]},
    ),
    "inventory": ("InventoryConfiguration", None),
    "lifecycle": ("LifecycleConfiguration", {"rules": [{"expiration_days": 9}]}),
    "notifications": ("BucketNotification", {"rules": []}),
    "object-lock": ("BucketObjectLockConfiguration", {"enabled": True}),
    "ownership": ("BucketOwnershipControls", None),
    "policy": ("BucketPolicy", {"Statement": [STATEMENT]}),
    "public-access": ("BucketPublicAccessBlock", dict.fromkeys(BLOCKS, False)),
    "website": ("BucketWebsite", {"index_document": "index.html"}),
    "logging": ("BucketLogging", None),
    "replication": ("ReplicationConfiguration", None),
    "tags": ("BucketTagging", None),
    "versioning": ("BucketVersioning", None),
}


def settings():
    for path, (name, body) in REST_SETTINGS.items():
        route = f"buckets/{{bucket}}/{path}"
        yield Case("", "rest", f"GET {route}", f"Get{name}", status=404)
        if body is not None:
            yield Case("", "rest", f"PUT {route}", f"Put{name}", body=body)
        if path not in ("acl", "object-lock", "ownership", "tags", "versioning"):
            verb = "Delete" if path in ("policy", "website") else "Put"
            yield Case("", "rest", f"DELETE {route}", f"{verb}{name}")


def swift(operation, request, actions, keys=None, **more):
    """The path is below the account."""
    return Case(operation, "swift", request, actions, keys or {}, **more)


SWIFT = [
    swift("GetObject", "GET /{bucket}/k", GET, OLD),
    swift("HeadObject", "HEAD /{bucket}/k", GET, OLD),
    swift("PutObject", "PUT /{bucket}/new", "PutObject", PLAIN | CREATES | IS_ONCE, headers=ONCE),
    swift("PutObject", "POST /{bucket}/k", "PutObject PutObjectTagging PutObjectRetention",
          TAGS | RETENTION | PLAIN | CREATES
          | {"aws:RequestTag/team": "old", "s3:RequestObjectTag/team": "old"}),
    swift("PutObject", "PUT /{bucket}/new", "PutObject DeleteObject", PLAIN | CREATES,
          headers={"x-delete-after": "1000"}),
    swift("CopyObject", "COPY /{free}/k", "PutObject",
          PLAIN | CREATES | COPIED | {"s3:x-amz-metadata-directive": "REPLACE"},
          headers={"destination": "{bucket}/new"}),
    swift("CopySource", "PUT /{free}/new", GET, OLD, headers={"x-copy-from": "{bucket}/k"}),
    swift("DeleteObject", "DELETE /{bucket}/k", "DeleteObject"),
    swift("ListObjects", f"GET /{{bucket}}?{REST_PAGE}", "ListBucket", LISTING),
    swift("HeadBucket", f"HEAD /{{bucket}}?{REST_PAGE}", "ListBucket"),
    swift("CreateBucket", "PUT /{bucket}-new", "CreateBucket",
          {"s3:LocationConstraint": "us-east-1", "s3:x-amz-object-ownership": "ObjectWriter"}),
    swift("DeleteBucket", "DELETE /{bucket}", "DeleteBucket", status=409),
    swift("PutContainerMetadata", "POST /{bucket}", "PutBucketTagging",
          headers={"x-container-meta-color": "red"}),
    swift("PutBucketCors", "POST /{bucket}", "PutBucketTagging PutBucketCORS",
          headers={"x-container-meta-access-control-allow-origin": "*"}),
    swift("ListBuckets", "GET /", "ListAllMyBuckets"),
    swift("PutAccountMetadata", "POST /", "PutBucketTagging",
          headers={"x-account-meta-color": "red"}),
]  # fmt: skip

CASES = [*SWIFT, *OBJECTS, *UPLOADS, *LISTINGS, *BUCKETS, *settings()]
