"""Authorizing the parts of an upload, which do not repeat the headers that it was created with."""

from __future__ import annotations

from objects.access import authorization
from objects.metadata import queries
from objects.metadata.found import Found
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values import wire
from objects.values.client import Client
from objects.values.lock_state import HEADERS, Lock

_JUDGED_HEADERS = sse.ALL | HEADERS


async def require_on_parts(
    store: Store, found: Found, client: Client, key: str, upload_id: str
) -> None:
    """Require `s3:PutObject` for sending a part or completing the upload.

    A policy that demands encryption or a lock is judged by those of the upload, not by the
    request's headers.
    """
    assert found.bucket is not None
    overrides: dict[str, str | None] = {}
    claims = not _JUDGED_HEADERS.isdisjoint(client.headers)
    if claims or not authorization.explain(found, client, "s3:PutObject", key).allowed:
        upload = await queries.upload(store.lanes, wire.upload_id(upload_id), found.bucket.id, key)
        if upload is not None:
            described = sse.describe(upload.envelope)
            overrides = {f"s3:{name}": described.get(name) for name in sse.ALL}
            lock = Lock(upload.lock_mode, upload.lock_until, upload.lock_hold or None)
            overrides |= lock.condition_keys()
    authorization.require(found, client, "s3:PutObject", key, overrides=overrides)
