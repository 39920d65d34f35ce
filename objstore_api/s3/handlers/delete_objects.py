"""DeleteObjects: up to a thousand keys or versions, each authorised and answered by itself."""

from __future__ import annotations

from objects.services.versions import delete
from objects.services.versions.delete import Entry
from objects.store import Store
from objects.values.draft import Conditions
from objstore_api.s3.minio.mirroring import mark_deletion
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import bucket_name, bypasses_governance
from objstore_api.s3.shapes.delete import DeletedRow, DeleteEntry, delete_result, parse_delete
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import StoreError


async def delete_objects(call: Call, store: Store) -> Reply:
    """POST ?delete: remove what may be removed and say per key what became of it."""
    asked = await parsed(parse_delete, await read_document(call, must_be_checked=True))
    entries = [_entry(entry, bypasses_governance(call)) for entry in asked.entries]
    mark_deletion(call)
    outcomes = await delete.delete_many(store, call.who, bucket_name(call), entries)
    rows = list(map(_row, asked.entries, outcomes))
    return xml_reply(delete_result(rows, quiet=asked.quiet))


def _entry(entry: DeleteEntry, bypass_governance: bool) -> Entry:
    return Entry(
        key=entry.key,
        version_id=entry.version_id,
        bypass_governance=bypass_governance,
        conditions=Conditions(
            if_match=entry.etag,
            if_match_size=entry.size,
            if_match_last_modified=entry.last_modified,
        ),
    )


def _row(entry: DeleteEntry, outcome: delete.Deleted | StoreError) -> DeletedRow:
    if isinstance(outcome, StoreError):
        shown = outcome.public
        return DeletedRow(
            key=entry.key, version_id=entry.version_id, code=shown.code, message=outcome.message
        )
    return DeletedRow(
        key=entry.key,
        version_id=entry.version_id,
        is_marker=outcome.is_marker,
        marker_version_id=outcome.version_id,
    )
