"""RestoreObject."""

from __future__ import annotations

from objects.services.tiers import restore
from objects.store import Store
from s3.handlers.described import version_header
from s3.handlers.existing import existing
from s3.request.bodies import read_document
from s3.request.subject import bucket_of
from s3.shapes.restore import parse_days
from s3.wire import Call, Reply


async def restore_object(call: Call, store: Store) -> Reply:
    days = parse_days(await read_document(call))
    version = existing(call)
    is_new = await restore.request(store, call.found, days)
    return Reply(202 if is_new else 200, version_header(bucket_of(call), version.wire_id))
