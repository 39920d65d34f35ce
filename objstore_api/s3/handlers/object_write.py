"""PutObject and DeleteObject."""

from collections.abc import Mapping

from objects.services.versions import delete, write
from objects.store import Store
from objects.values.draft import Draft, Written
from objstore_api.s3.handlers import drafts
from objstore_api.s3.handlers.described import (
    version_header,
    written_headers,
)
from objstore_api.s3.minio import mirroring, snowball
from objstore_api.s3.request.subject import (
    bucket_name,
    bucket_of,
    bypasses_governance,
    key_of,
    version_of,
)
from objstore_api.s3.wire import Call, Header, Reply


async def put_object(call: Call, store: Store) -> Reply:
    """PUT: keep the body as the latest version of the key."""
    draft = await drafts.with_acl(call, store, drafts.put_draft(call))
    if draft.metadata and snowball.is_wanted(draft):
        return await snowball.unpack(call, store, draft)
    written = await write.put(store, call.who, bucket_name(call), key_of(call), call.body, draft)
    return stored_reply(written, draft)


def stored_reply(written: Written, draft: Draft) -> Reply:
    """The answer to a PUT."""
    headers: list[Header] = [(b"etag", f'"{written.etag}"'.encode())]
    if written.checksums:
        headers += checksum_echo(written.checksums)
        headers.append((b"x-amz-checksum-type", written.checksums["type"].encode()))
    return Reply(200, headers + written_headers(written, draft.customer_key))


def checksum_echo(checksum: Mapping[str, str] | None) -> list[Header]:
    """Say again the checksum that was verified and is kept."""
    if not checksum:
        return []
    name = f"x-amz-checksum-{checksum['algorithm'].lower()}"
    return [(name.encode(), checksum["value"].encode())]


async def delete_object(call: Call, store: Store) -> Reply:
    """DELETE: remove the version named, or the key's current one."""
    mirroring.mark_deletion(call)
    deleted = await delete.delete(
        store,
        call.who,
        *version_of(call),
        drafts.conditions(call.headers, drafts.OF_DELETES),
        bypass_governance=bypasses_governance(call),
    )
    headers: list[Header] = []
    if deleted.is_marker:
        headers.append((b"x-amz-delete-marker", b"true"))
    headers += version_header(bucket_of(call), deleted.version_id)
    return Reply(204, headers, None)
