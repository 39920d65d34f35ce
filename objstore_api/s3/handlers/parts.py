"""The parts of an upload: UploadPart and ListParts. Copied parts are in
objstore_api.s3.handlers.copying.
"""

from __future__ import annotations

from objects.services.multipart_uploads import multipart, uploads
from objects.store import Store
from objects.values.expiration import abort_headers
from objstore_api.s3.handlers import drafts
from objstore_api.s3.handlers.described import encryption_headers
from objstore_api.s3.handlers.object_write import checksum_echo
from objstore_api.s3.request.paging import limit
from objstore_api.s3.request.subject import bucket_name, key_of
from objstore_api.s3.shapes import multipart as shapes
from objstore_api.s3.shapes.buckets import Party
from objstore_api.s3.shapes.names import Encoder
from objstore_api.s3.wire import Call, Reply, encoded_headers, xml_reply

MAX_PARTS = 1000


def part_number(call: Call) -> int:
    """Return the part number of the query."""
    return shapes.part_number(call.query["partNumber"])


async def upload_part(call: Call, store: Store) -> Reply:
    """PUT ?partNumber&uploadId: keep the body as one part; sending a number again replaces it."""
    number, draft = part_number(call), drafts.part_draft(call)
    written = await multipart.upload_part(
        store,
        call.who,
        bucket_name(call),
        key_of(call),
        call.query["uploadId"],
        number,
        call.body,
        draft,
    )
    headers = [(b"etag", f'"{written.etag}"'.encode())]
    headers += encryption_headers(written.encryption, draft.customer_key)
    return Reply(200, headers + checksum_echo(written.checksums))


async def list_parts(call: Call, store: Store) -> Reply:
    """GET ?uploadId: one page of the upload's parts."""
    query = call.query
    asked = limit(query, "max-parts", default=MAX_PARTS)
    marker = limit(query, "part-number-marker", default=0)
    encode = Encoder(query.get("encoding-type"))
    page = await uploads.list_parts(
        store,
        call.who,
        bucket_name(call),
        key_of(call),
        query["uploadId"],
        after=marker,
        limit=min(asked, MAX_PARTS),
    )
    initiator, owner = page.parties
    rows = [
        shapes.PartRow(
            number=part.number,
            size=part.size,
            etag=part.etag,
            last_modified=part.last_modified,
            checksums=part.checksums,
        )
        for part in page.parts
    ]
    return xml_reply(
        shapes.parts_result(
            rows,
            encode=encode,
            bucket=bucket_name(call),
            key=key_of(call),
            upload_id=query["uploadId"],
            initiator=Party(*initiator),
            owner=Party(*owner),
            storage_class=page.upload.storage_class,
            marker=marker,
            next_marker=rows[-1].number if page.truncated and rows else None,
            max_parts=asked,
            checksum_algorithm=page.upload.checksum_algorithm,
            checksum_type=page.upload.checksum_type,
        ),
        headers=encoded_headers(abort_headers(page.bucket, key_of(call), page.upload.initiated)),
    )
