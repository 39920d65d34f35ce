"""Records for a bucket's access log. An API adds its request; services add the keys it touches."""

from __future__ import annotations

from buckets.values import BucketView
from objects.access.requester import Requester
from objects.access_logs.records import Record
from objects.metadata.found import Found
from objects.services.access_logs import delivery
from objects.store import Store
from objects.values.client import Client
from objstore_core.base import request_context
from objstore_core.base.errors import StoreError

_AUTH_TYPES = {"REST-HEADER": "AuthHeader", "REST-QUERY-STRING": "QueryString", "POST": "HtmlForm"}
_SIGNATURES = {"AWS": "SigV2", "AWS4-HMAC-SHA256": "SigV4"}


def add_request(store: Store, bucket: BucketView, client: Client, record: Record) -> None:
    """Complete the record with what is known of the client, and queue it if the bucket logs."""
    record.referer = client.headers.get("referer")
    record.user_agent = client.headers.get("user-agent")
    _add(store, bucket, client, record)


def add_step(
    store: Store,
    who: Requester,
    found: Found,
    operation: str,
    key: str | None,
    *,
    version_id: str | None = None,
    error: StoreError | None = None,
    status: int = 200,
    object_size: int | None = None,
) -> None:
    """A step of a request or job that has no request line, such as reading a copy's source."""
    if found.bucket is None or not delivery.is_logged(found.bucket):
        return
    context = request_context.current.get() or request_context.RequestContext("")
    requester: str | None = context.principal
    if context.origin in ("s3", "swift", "sftp"):
        requester = found.caller.arn if found.caller else None
    record = Record(
        operation=operation,
        status=error.public.status if error else status,
        request_id=context.request_id,
        requester=requester,
        key=key,
        error_code=error.public.code if error else None,
        object_size=object_size,
        version_id=version_id,
    )
    _add(store, found.bucket, who.client, record)


def _add(store: Store, bucket: BucketView, client: Client, record: Record) -> None:
    record.peer, record.host = client.peer, client.headers.get("host")
    record.signature_version = _SIGNATURES.get(client.signature_version or "")
    record.auth_type = _AUTH_TYPES.get(client.auth_type or "")
    record.tls_version = client.tls_version and f"TLSv{client.tls_version}"
    delivery.add(store, bucket, record)
