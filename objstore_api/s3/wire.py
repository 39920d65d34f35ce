"""What the gateway hands a handler, and what a handler hands back.

Here: `Call`, `Reply`, the handler's type, and the one place that turns text into header bytes.
Not here: parsing (objstore_api.s3.request.target), authentication (objstore_api.s3.auth.gate),
sending (objstore_api.s3.gateway, objstore_api.s3.render).

A handler is called only with an authenticated, looked-up call; it returns a `Reply` or raises a
`StoreError`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, Protocol

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io.streams import Body

if TYPE_CHECKING:
    from objects.access.requester import Requester
    from objects.metadata.found import Found
    from objstore_features.cdn.origin import Fill

Header = tuple[bytes, bytes]

# As numbers: whether bytes hold other bytes, Python finds out ten times slower.
_CR, _LF, _NUL = b"\r\n\0"

XML: Header = (b"content-type", b"application/xml")


class Stream(Protocol):
    """Bytes on their way out: pieces until an empty one. `close` may be called at any time, more
    than once.
    """

    async def next(self) -> bytes | bytearray | memoryview: ...

    async def close(self) -> None: ...


class Call:
    """One request, parsed once. The same parsed bucket and key are authorised, routed and stored.

    - `headers`: lower-case name -> value as Latin-1 text (`.encode("latin-1")` gives the bytes
      sent); values of repeated headers are joined with `,`.
    - `query`: name -> value, both decoded; a name without `=` has the value `""`.
    - `bucket`, `key`: decoded text, None when the path names none. `raw_path` is what was signed.
    - `found`: answer of the one look-up; `caller` is `found.caller`, never None in a handler unless
      the operation allows anonymous callers.
    - `fill`: set if a CDN sent the request.
    - `served`: the look-up of the object that a website or a CDN is given.
    - `who`: what a handler passes to its service, which authorizes it.
    - `body`: reads the request's payload, decoded and verified; `Whole` when it was small.
    - `payload_sha256`: hex digest the payload must have, or None when the client signed none.
    """

    __slots__ = (
        "auth_type",
        "body",
        "bucket",
        "bytes_in",
        "bytes_out",
        "caller",
        "fill",
        "found",
        "headers",
        "host",
        "key",
        "method",
        "operation",
        "payload_hash",
        "payload_sha256",
        "peer",
        "query",
        "raw_headers",
        "raw_path",
        "raw_query",
        "request_id",
        "secure",
        "served",
        "signature",
        "signature_age_ms",
        "signature_version",
        "started",
        "tls_version",
        "who",
    )

    method: str
    raw_path: bytes
    raw_query: bytes
    query: dict[str, str]
    headers: dict[str, str]
    raw_headers: list[Header]
    host: str
    bucket: str | None
    key: str | None
    operation: Operation
    found: Found
    fill: Fill | None
    served: Found | None
    who: Requester
    caller: Any
    body: Body
    payload_sha256: str | None
    request_id: str
    signature: Any
    auth_type: str | None
    signature_version: str | None
    signature_age_ms: int | None
    payload_hash: str | None
    tls_version: str | None
    peer: str
    secure: bool
    started: float
    bytes_in: int
    bytes_out: int

    @property
    def is_signed(self) -> bool:
        return self.signature is not None

    @property
    def resource(self) -> str:
        """The `<Resource>` of an error body."""
        if self.bucket is None:
            return "/"
        return f"/{self.bucket}" if self.key is None else f"/{self.bucket}/{self.key}"


class Reply:
    """What goes back. `body` is bytes, a stream, or None; `length` is what Content-Length says when
    `body` is a stream or None (HEAD). `object_size` is for the access log: the size of an object or
    part whose bytes were not in the request.
    """

    __slots__ = ("body", "headers", "length", "object_size", "status")

    def __init__(
        self,
        status: int = 200,
        headers: list[Header] | None = None,
        body: bytes | Stream | None = b"",
        length: int | None = None,
    ) -> None:
        self.status = status
        self.headers = [] if headers is None else headers
        self.body = body
        self.length = length
        self.object_size: int | None = None


Handler = Callable[[Call, Any], Awaitable[Reply]]
Level = Literal["service", "control", "bucket", "object"]
BodyKind = Literal["none", "xml", "payload", "form", "replica"]


@dataclass(frozen=True, kw_only=True, slots=True)
class Operation:
    """One row: `query` names its subresources, `optional` those it also takes as parameters."""

    name: str
    method: str
    level: Level
    query: tuple[str, ...]
    optional: tuple[str, ...]
    header: str
    wants_version: bool
    body: BodyKind
    handler: Handler
    public: bool
    rechecked: bool  # it does nothing but one commit, which checks all it was decided with


def header(name: bytes, value: str) -> Header:
    """A response header. Text outside Latin-1 goes out as UTF-8; control characters are refused."""
    try:
        raw = value.encode("latin-1")
    except UnicodeEncodeError:
        raw = value.encode("utf-8")
    return name, check_value(raw)


def encoded_headers(headers: Mapping[str, str]) -> list[Header]:
    """`header` for each of them, but faster."""
    text = "".join(headers.values())
    if text.isascii() and text.isprintable():
        return [(name.encode("latin-1"), value.encode()) for name, value in headers.items()]
    return [header(name.encode("latin-1"), value) for name, value in headers.items()]


def check_value(raw: bytes) -> bytes:
    """The one judge of header values: no CR, LF or NUL leaves this server inside one."""
    if _CR in raw or _LF in raw or _NUL in raw:
        raise InvalidRequest("A header value contains a line break.")
    return raw


def xml_reply(document: bytes, status: int = 200, headers: list[Header] | None = None) -> Reply:
    return Reply(status, [XML, *(headers or ())], document)
