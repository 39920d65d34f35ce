"""The binary frames of a SelectObjectContent response.

A frame has its total length, the length of its headers, a CRC-32 of those two, the headers, the
payload, and a CRC-32 of everything before it.
"""

from __future__ import annotations

import struct
import zlib

from objects.select.events import Event, KeepAlive, Records, Stats
from objstore_api.s3.shapes import xml
from objstore_core.base.errors import StoreError

_STRING_HEADER = 7
_FRAMING_BYTES = 16


def event_frames(event: Event) -> bytes:
    """The event's frame. `Stats` is followed by `End`."""
    if isinstance(event, Records):
        return _event("Records", event.data, "application/octet-stream")
    if isinstance(event, KeepAlive):
        return _event("Cont")
    name = "Stats" if isinstance(event, Stats) else "Progress"
    counters = (
        xml.element("BytesScanned", event.bytes_scanned)
        + xml.element("BytesProcessed", event.bytes_processed)
        + xml.element("BytesReturned", event.bytes_returned)
    )
    frame = _event(name, f"<{name}>{counters}</{name}>".encode(), "text/xml")
    return frame + _event("End") if isinstance(event, Stats) else frame


def error_frame(error: StoreError) -> bytes:
    seen = error.public
    message = error.message if seen is type(error) else seen.says
    return _frame({":error-code": seen.code, ":error-message": message, ":message-type": "error"})


def _event(name: str, payload: bytes = b"", content_type: str | None = None) -> bytes:
    headers = {":event-type": name, ":message-type": "event"}
    if content_type is not None:
        headers[":content-type"] = content_type
    return _frame(headers, payload)


def _frame(headers: dict[str, str], payload: bytes = b"") -> bytes:
    block = b"".join(_header(name.encode(), value.encode()) for name, value in headers.items())
    prelude = struct.pack("!II", _FRAMING_BYTES + len(block) + len(payload), len(block))
    return _with_crc(_with_crc(prelude) + block + payload)


def _header(name: bytes, value: bytes) -> bytes:
    return bytes([len(name)]) + name + struct.pack("!BH", _STRING_HEADER, len(value)) + value


def _with_crc(data: bytes) -> bytes:
    return data + struct.pack("!I", zlib.crc32(data))
