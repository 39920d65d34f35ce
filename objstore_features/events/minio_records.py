"""Changes and reads under MinIO's event names, and in its record format."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC
from typing import Any
from urllib.parse import quote_plus

from objects.values.validation import STORED_HEADERS
from objstore_core.base.config import config
from objstore_core.base.request_context import RequestContext
from objstore_features.events import records
from storage_nodes.journal.changes import Change, ObjectChange

SOURCE = "minio:s3"
BUCKET_CREATED, BUCKET_REMOVED = "s3:BucketCreated:*", "s3:BucketRemoved:*"

_RENAMED = {
    "s3:ObjectTagging:Put": "s3:ObjectCreated:PutTagging",
    "s3:ObjectTagging:Delete": "s3:ObjectCreated:DeleteTagging",
    "s3:LifecycleExpiration:Delete": "s3:ObjectRemoved:Delete",
    "s3:LifecycleExpiration:DeleteMarkerCreated": "s3:ObjectRemoved:DeleteMarkerCreated",
    "s3:LifecycleTransition": "s3:ObjectTransition:Complete",
}


def event_name(change: ObjectChange) -> str | None:
    """MinIO's name for the change, or else S3's. None for a change that is no event."""
    if (name := records.event_name(change)) is not None:
        return _RENAMED.get(name, name)
    changed = change.body["set"] if change.kind == "amend" else {}
    if "lock_mode" in changed:
        return "s3:ObjectCreated:PutRetention"
    return "s3:ObjectCreated:PutLegalHold" if "lock_hold" in changed else None


def user_metadata(headers: Mapping[str, str], metadata: Mapping[str, str]) -> dict[str, str]:
    """An object's headers and user metadata, spelled as in MinIO's events and listings."""
    shown = {"content-type": "binary/octet-stream"}
    shown |= {name: headers[name] for name in STORED_HEADERS if name in headers}
    for name, value in metadata.items():
        shown["X-Amz-Meta-" + "-".join(word.capitalize() for word in name.split("-"))] = value
    return {name: _as_text(value) for name, value in shown.items()}


def record(
    change: ObjectChange, event: str, bucket: str, owner: str, rule: str = ""
) -> dict[str, Any]:
    """The record for a target, whose key is URL-encoded."""
    subject = describe_object(change) | {"key": quote_plus(change.key)}
    if "headers" in change.body and change.kind != "marker":
        subject |= describe_metadata(change.body["headers"], change.body.get("metadata") or {})
    return envelope(change, event, bucket, owner, subject, rule)


def describe_object(change: ObjectChange) -> dict[str, Any]:
    return records.describe_object(change) | {"key": change.key}


def describe_metadata(headers: Mapping[str, str], metadata: Mapping[str, str]) -> dict[str, Any]:
    shown = user_metadata(headers, metadata)
    return {"contentType": shown["content-type"], "userMetadata": shown}


def envelope(
    change: Change, event: str, bucket: str, owner: str, subject: dict[str, Any], rule: str = ""
) -> dict[str, Any]:
    """A record around the description of an object."""
    context, region = change.context or RequestContext("", ""), config().s3.region
    agent = context.operation.partition(" ")[2] if " mc-mirror:" in context.operation else ""
    time = change.at.astimezone(UTC).isoformat(timespec="milliseconds")
    return {
        "eventVersion": "2.0",
        "eventSource": SOURCE,
        "awsRegion": region,
        "eventTime": time.replace("+00:00", "Z"),
        "eventName": event,
        "userIdentity": {"principalId": context.principal},
        "requestParameters": {
            "principalId": context.principal,
            "region": region,
            "sourceIPAddress": context.source_address,
        },
        "responseElements": {"x-amz-request-id": context.request_id, "x-amz-id-2": ""},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": rule or "Config",
            "bucket": {
                "name": bucket,
                "ownerIdentity": {"principalId": owner},
                "arn": f"arn:aws:s3:::{bucket}",
            },
            "object": subject,
        },
        "source": {"host": context.source_address, "port": "", "userAgent": agent},
    }


def _as_text(value: str) -> str:
    """Header values are stored as their bytes, which are usually UTF-8."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value
