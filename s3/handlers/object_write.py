"""PutObject and DeleteObject."""

from collections.abc import Mapping

from objects.services.versions import delete, write
from objects.services.versions.locking import authorize_bypass
from objects.store import Store
from s3.handlers import drafts
from s3.handlers.described import encryption_headers, new_version_header, version_header
from s3.handlers.expiration import expiration_header
from s3.request.subject import bucket_of, key_of
from s3.wire import Call, Header, Reply


async def put_object(call: Call, store: Store) -> Reply:
    """PUT: keep the body as the latest version of the key."""
    draft = await drafts.authorized(call, store, drafts.put_draft(call))
    written = await write.put(store, call.found, key_of(call), call.body, draft)
    headers: list[Header] = [(b"etag", f'"{written.etag}"'.encode())]
    if written.checksums:
        headers += checksum_echo(written.checksums)
        headers.append((b"x-amz-checksum-type", written.checksums["type"].encode()))
    headers += new_version_header(written.version_id)
    headers += encryption_headers(written.encryption, draft.customer_key)
    headers += expiration_header(call, call.body.length or 0, draft.tags, written.last_modified)
    return Reply(200, headers)


def checksum_echo(checksum: Mapping[str, str] | None) -> list[Header]:
    """Say again the checksum that was verified and is kept."""
    if not checksum:
        return []
    name = f"x-amz-checksum-{checksum['algorithm'].lower()}"
    return [(name.encode(), checksum["value"].encode())]


async def delete_object(call: Call, store: Store) -> Reply:
    """DELETE: remove the version named, or the key's current one."""
    version_id = call.query.get("versionId")
    deleted = await delete.delete(
        store,
        call.found,
        key_of(call),
        version_id,
        drafts.conditions(call.headers, drafts.OF_DELETES),
        bypass_governance=version_id is not None
        and authorize_bypass(call.found, call, key_of(call)),
    )
    headers: list[Header] = []
    if deleted.is_marker:
        headers.append((b"x-amz-delete-marker", b"true"))
    headers += version_header(bucket_of(call), deleted.version_id)
    return Reply(204, headers, None)
