"""Describes S3 requests for the access log of their bucket."""

from __future__ import annotations

import re
from time import monotonic

from buckets.values import BucketView
from core.errors import StoreError
from objects.access_logs.records import Record
from objects.services.access_logs import delivery
from objects.store import Store
from s3.wire import Call, Reply

# Where S3's name is not the method and the subresource.
_OPERATIONS = {
    "CopyObject": "REST.COPY.OBJECT",
    "DeleteObjects": "REST.POST.MULTI_OBJECT_DELETE",
    "ListObjectVersions": "REST.GET.BUCKETVERSIONS",
    "ListObjectsV2": "REST.GET.BUCKET",
    "PostObject": "REST.POST.OBJECT",
    "UploadPart": "REST.PUT.PART",
    "UploadPartCopy": "REST.COPY.PART",
}
_RESOURCES = {"logging": "LOGGING_STATUS", "policy": "BUCKETPOLICY", "uploadId": "UPLOAD"}
_AUTH_TYPES = {"REST-HEADER": "AuthHeader", "REST-QUERY-STRING": "QueryString", "POST": "HtmlForm"}
_SIGNATURES = {"AWS": "SigV2", "AWS4-HMAC-SHA256": "SigV4"}


def log_request(
    store: Store,
    bucket: BucketView,
    call: Call,
    status: int,
    error: StoreError | None,
    reply: Reply | None,
) -> None:
    record = _record(call, _operation(call), call.key, status, error)
    record.method = call.method
    record.target = (call.raw_path + b"?" + call.raw_query).decode("latin-1").removesuffix("?")
    record.bytes_sent, record.duration_s = call.bytes_out, monotonic() - call.started
    if call.found.version is not None and status < 400:
        record.object_size = call.found.version.size
    elif call.operation.body in ("payload", "form") and status < 400:
        record.object_size = call.body.length
    written = dict(reply.headers).get(b"x-amz-version-id") if reply else None
    record.version_id = written.decode() if written else call.query.get("versionId")
    delivery.add(store, bucket, record)


def log_key(
    store: Store,
    bucket: BucketView,
    call: Call,
    operation: str,
    key: str,
    version_id: str | None,
    error: StoreError | None = None,
) -> None:
    """A further key that a request touches: the source of a copy, or one of many to delete."""
    if delivery.is_logged(bucket):
        record = _record(call, operation, key, error.public.status if error else 200, error)
        record.version_id = version_id
        delivery.add(store, bucket, record)


def _record(
    call: Call, operation: str, key: str | None, status: int, error: StoreError | None
) -> Record:
    return Record(
        operation=operation,
        status=status,
        request_id=call.request_id,
        peer=call.peer,
        requester=call.caller and call.caller.arn,
        key=key,
        error_code=error.public.code if error else None,
        referer=call.headers.get("referer"),
        user_agent=call.headers.get("user-agent"),
        signature_version=_SIGNATURES.get(call.signature_version or ""),
        auth_type=_AUTH_TYPES.get(call.auth_type or ""),
        host=call.host,
    )


def _operation(call: Call) -> str:
    operation = call.operation
    if operation.name == "Website":
        return f"WEBSITE.{call.method}.OBJECT"
    if operation.name in _OPERATIONS:
        return _OPERATIONS[operation.name]
    subresource = next((name for name in operation.query if name != "versionId"), operation.level)
    resource = _RESOURCES.get(subresource) or re.sub("-|(?=[A-Z])", "_", subresource).upper()
    if (operation.level, subresource) == ("object", "tagging"):
        resource = "OBJECT_TAGGING"
    return f"REST.{call.method}.{resource}"
