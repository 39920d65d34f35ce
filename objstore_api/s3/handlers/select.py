"""SelectObjectContent."""

from __future__ import annotations

from objects.select.running import EncodedEvents
from objects.services.versions import select
from objects.store import Store
from objects.values import encryption_headers as sse
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import version_of
from objstore_api.s3.shapes.event_stream import error_frame, event_frames
from objstore_api.s3.shapes.select import parse_request
from objstore_api.s3.wire import Call, Reply


async def select_object_content(call: Call, store: Store) -> Reply:
    request = await parsed(parse_request, await read_document(call))
    query = await select.start(store, call.who, *version_of(call), sse.key_of_read(call), request)
    headers = [(b"content-type", b"application/vnd.amazon.eventstream")]
    return Reply(200, headers, EncodedEvents(query, event_frames, error_frame))
