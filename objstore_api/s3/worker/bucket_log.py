"""Describes S3 requests for the access log of their bucket."""

from __future__ import annotations

import re
from time import monotonic

from buckets.values import BucketView
from objects.access_logs.records import Record
from objects.services.access_logs import recording
from objects.store import Store
from objstore_api.s3.wire import Call, Reply
from objstore_core.base.errors import StoreError

# Where S3's name is not the method and the subresource.
_OPERATIONS = {
    "CopyObject": "REST.COPY.OBJECT",
    "DeleteObjects": "REST.POST.MULTI_OBJECT_DELETE",
    "ListObjectVersions": "REST.GET.BUCKETVERSIONS",
    "ListObjectsV2": "REST.GET.BUCKET",
    "PostObject": "REST.POST.OBJECT",
    "RenameObject": "REST.RENAME.OBJECT",
    "UploadPart": "REST.PUT.PART",
    "UploadPartCopy": "REST.COPY.PART",
}
_RESOURCES = {"logging": "LOGGING_STATUS", "policy": "BUCKETPOLICY", "uploadId": "UPLOAD"}


def log_request(
    store: Store,
    bucket: BucketView,
    call: Call,
    status: int,
    error: StoreError | None,
    reply: Reply | None,
) -> None:
    record = Record(
        operation=_operation(call),
        status=status,
        request_id=call.request_id,
        requester=call.caller and call.caller.arn,
        key=call.key,
        method=call.method,
        error_code=error.public.code if error else None,
    )
    record.target = (call.raw_path + b"?" + call.raw_query).decode("latin-1").removesuffix("?")
    record.bytes_sent, record.duration_s = call.bytes_out, monotonic() - call.started
    if reply is not None and reply.object_size is not None:
        record.object_size = reply.object_size
    elif call.found.version is not None and status < 400:
        record.object_size = call.found.version.size
    elif call.operation.body in ("payload", "form") and status < 400:
        record.object_size = call.body.length
    written = dict(reply.headers).get(b"x-amz-version-id") if reply else None
    record.version_id = written.decode() if written else call.query.get("versionId")
    recording.add_request(store, bucket, call, record)


def _operation(call: Call) -> str:
    operation = call.operation
    if operation.name == "Website":
        return f"WEBSITE.{call.method}.OBJECT"
    if operation.name.startswith("Iceberg"):
        return f"ICEBERG.{call.method}.{operation.name.removeprefix('Iceberg').upper()}"
    if operation.name in _OPERATIONS:
        return _OPERATIONS[operation.name]
    subresource = next((name for name in operation.query if name != "versionId"), operation.level)
    resource = _RESOURCES.get(subresource) or re.sub("-|(?=[A-Z])", "_", subresource).upper()
    if (operation.level, subresource) == ("object", "tagging"):
        resource = "OBJECT_TAGGING"
    return f"REST.{call.method}.{resource}"
