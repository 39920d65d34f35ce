"""Response header names as S3 spells them, for clients that compare them case-sensitively.

Names are lower case inside the gateway, as ASGI requires. `x-amz-*` stays lower case on the wire.
"""

WIRE_SPELLING = {
    name.lower(): name
    for name in (
        b"Accept-Ranges", b"Allow", b"Cache-Control", b"Connection", b"Content-Disposition",
        b"Content-Encoding", b"Content-Language", b"Content-Length", b"Content-Range",
        b"Content-Type", b"Date", b"ETag", b"Expires", b"Last-Modified", b"Location",
        b"Retry-After", b"Server",
    )
}  # fmt: skip
