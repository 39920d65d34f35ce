"""DeleteObjects: up to a thousand keys or versions, each authorised and answered by itself."""

from __future__ import annotations

from core.errors import StoreError
from core.names import check_key
from objects.access import authorization
from objects.services.versions import delete
from objects.services.versions.delete import Entry
from objects.services.versions.locking import authorize_bypass
from objects.store import Store
from objects.values.draft import Conditions
from s3.request.bodies import parsed, read_document
from s3.request.subject import bucket_of
from s3.shapes.delete import DeletedRow, DeleteEntry, delete_result, parse_delete
from s3.wire import Call, Reply, xml_reply
from s3.worker.bucket_log import log_key


async def delete_objects(call: Call, store: Store) -> Reply:
    """POST ?delete: remove what may be removed and say per key what became of it."""
    asked = await parsed(parse_delete, await read_document(call, must_be_checked=True))
    checked = [_authorized(call, entry) for entry in asked.entries]
    allowed = [one for one in checked if isinstance(one, Entry)]
    outcomes = iter(await delete.delete_many(store, call.found, allowed))
    rows = []
    for entry, one in zip(asked.entries, checked, strict=True):
        outcome = next(outcomes) if isinstance(one, Entry) else one
        rows.append(_row(entry, outcome))
        error = outcome if isinstance(outcome, StoreError) else None
        log_key(
            store, bucket_of(call), call, "BATCH.DELETE.OBJECT", entry.key, entry.version_id, error
        )
    return xml_reply(delete_result(rows, quiet=asked.quiet))


def _authorized(call: Call, entry: DeleteEntry) -> Entry | StoreError:
    try:
        overrides = {"s3:versionid": entry.version_id}
        authorization.require(call.found, call, _action(entry), entry.key, overrides=overrides)
        check_key(entry.key)
        bypass = bool(entry.version_id) and authorize_bypass(call.found, call, entry.key)
    except StoreError as error:
        return error
    return _entry(entry, bypass)


def _action(entry: DeleteEntry | Entry) -> str:
    return "s3:DeleteObjectVersion" if entry.version_id else "s3:DeleteObject"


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
