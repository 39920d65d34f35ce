"""gzip for downloads of text, one piece at a time."""

from __future__ import annotations

import asyncio
import zlib

from django.http import HttpResponse

from objects.segments import Stream
from objstore_api.rest.transfers import Download

# The fastest level, because every download is compressed anew.
_LEVEL = 1
_GZIP_FORMAT = 16 + zlib.MAX_WBITS


def compress(response: HttpResponse | Download) -> None:
    """Turn the response for a whole object into its gzip representation."""
    response["Content-Encoding"] = "gzip"
    # A range would count the stored bytes, so it cannot resume this body.
    del response["Accept-Ranges"]
    if isinstance(response, Download):
        response.reading = GzipStream(response.reading)
        del response["Content-Length"]
    else:
        response.content = zlib.compress(response.content, _LEVEL, _GZIP_FORMAT)
        response["Content-Length"] = len(response.content)


class GzipStream:
    """If the source fails, gzip's trailer is not sent, so the body cannot pass for complete."""

    def __init__(self, source: Stream) -> None:
        self._source = source
        self._compressor = zlib.compressobj(_LEVEL, wbits=_GZIP_FORMAT)
        self._has_ended = False

    async def next(self) -> bytes:
        """The next piece; `b""` at the end."""
        while not self._has_ended:
            if not (piece := await self._source.next()):
                self._has_ended = True
                return self._compressor.flush()
            if compressed := await asyncio.to_thread(self._compressor.compress, piece):
                return compressed
        return b""

    async def close(self) -> None:
        await self._source.close()
