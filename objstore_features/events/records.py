"""Changes as records in S3's event format."""

from __future__ import annotations

from datetime import UTC
from typing import Any
from urllib.parse import quote_plus

from buckets.access_levels import ARCHIVE_TIERS
from objstore_core.base.config import config
from objstore_core.base.request_context import RequestContext
from storage_nodes.journal.changes import ObjectChange

KINDS = ("put", "complete", "marker", "delete", "amend", "move")
# The kind of a read, which is described like a change but is not in the feed.
READ = "read"

_CREATED_BY = {
    "CopyObject": "Copy",
    "PostObject": "Post",
    "RenameObject": "Copy",
    "UpdateObject": "Copy",
    "post_folder_rename": "Copy",
    "post_object_rename": "Copy",
    "put_object_metadata": "Copy",
}
_MOVES = {
    "transition": "s3:LifecycleTransition",
    "archived": "s3:IntelligentTiering",
    "restore_requested": "s3:ObjectRestore:Post",
    "restored": "s3:ObjectRestore:Completed",
    "restore_expired": "s3:ObjectRestore:Delete",
}
_UNKNOWN = RequestContext("")


def event_name(change: ObjectChange) -> str | None:
    """Such as `s3:ObjectCreated:Put`; None for a change that is no event."""
    operation = (change.context or _UNKNOWN).operation
    removal = "LifecycleExpiration" if operation == "lifecycle" else "ObjectRemoved"
    match change.kind, change.body.get("set"):
        case "put", _:
            return f"s3:ObjectCreated:{_CREATED_BY.get(operation, 'Put')}"
        case "complete", _:
            return "s3:ObjectCreated:CompleteMultipartUpload"
        case "marker", _:
            return f"s3:{removal}:DeleteMarkerCreated"
        case "delete", _:
            return f"s3:{removal}:Delete"
        case "read", _:
            return f"s3:ObjectAccessed:{change.body['event']}"
        case "move", _:
            return _MOVES.get(change.body["event"])
        case "amend", {"tags": tags}:
            return "s3:ObjectTagging:Put" if tags else "s3:ObjectTagging:Delete"
        case "amend", {"acl": _}:
            return "s3:ObjectAcl:Put"
    return None


def describe_object(change: ObjectChange) -> dict[str, Any]:
    body = change.body
    subject: dict[str, Any] = {"key": quote_plus(change.key, safe="/")}
    if change.kind != READ:
        subject["sequencer"] = f"{change.seq:016X}"
    if body.get("etag"):
        subject |= {"size": body["size"], "eTag": body["etag"]}
    if change.version_id and not body.get("is_null"):
        subject["versionId"] = change.version_id.hex
    return subject


def record(
    change: ObjectChange, event: str, bucket: str, owner: str, rule: str = ""
) -> dict[str, Any]:
    context, body = change.context or _UNKNOWN, change.body
    time = change.at.astimezone(UTC).isoformat(timespec="milliseconds")
    details = {}
    if body.get("event") == "archived":
        access_tier = ARCHIVE_TIERS[body["set"]["tiering"]["level"]]
        details["intelligentTieringEventData"] = {"destinationAccessTier": access_tier}
    return {
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": config().s3.region,
        "eventTime": time.replace("+00:00", "Z"),
        "eventName": event.removeprefix("s3:"),
        "userIdentity": {"principalId": context.principal},
        "requestParameters": {"sourceIPAddress": context.source_address},
        "responseElements": {"x-amz-request-id": context.request_id, "x-amz-id-2": ""},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": rule,
            "bucket": {
                "name": bucket,
                "ownerIdentity": {"principalId": owner},
                "arn": f"arn:aws:s3:::{bucket}",
            },
            "object": describe_object(change),
        },
        **details,
    }
