"""Which objects may be sent with gzip, and to which clients."""

import re
from collections.abc import Mapping

MIN_BYTES = 256
_TEXT = re.compile(
    r"(text/[^;]+|[^;]+\+(json|xml)|application/(json|xml|wasm|(x-)?(javascript|ndjson|yaml))"
    r"|font/(otf|ttf))\s*(;|\Z)",
    re.IGNORECASE,
)
_ACCEPTS_GZIP = re.compile(r"(\A|,)\s*gzip\s*(,|\Z|;\s*q=(1|0\.0*[1-9]))", re.IGNORECASE)


def is_compressible(size_bytes: int, headers: Mapping[str, str]) -> bool:
    """Whether an object with these lower-case headers is text that may be compressed."""
    return (
        size_bytes >= MIN_BYTES
        and "content-encoding" not in headers
        and "no-transform" not in headers.get("cache-control", "").lower()
        and _TEXT.match(headers.get("content-type", "")) is not None
    )


def accepts_gzip(request_headers: Mapping[str, str]) -> bool:
    """Whether `Accept-Encoding` names gzip with a weight above zero."""
    return _ACCEPTS_GZIP.search(request_headers.get("accept-encoding", "")) is not None
