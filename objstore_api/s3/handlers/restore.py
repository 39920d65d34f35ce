"""RestoreObject."""

from __future__ import annotations

from objects.services.tiers import restore
from objects.store import Store
from objstore_api.s3.handlers.described import version_header
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import version_of
from objstore_api.s3.shapes.restore import parse_days
from objstore_api.s3.wire import Call, Reply


async def restore_object(call: Call, store: Store) -> Reply:
    days = parse_days(await read_document(call))
    selected, is_new = await restore.request(store, call.who, *version_of(call), days)
    return Reply(202 if is_new else 200, version_header(selected.bucket, selected.version.wire_id))
