"""A parsed Swift request."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote_to_bytes
from uuid import UUID

from objects.access.requester import Requester
from objstore_core.base.errors import (
    EntityTooLarge,
    InvalidArgument,
    InvalidRequest,
    MissingContentLength,
    OperationNotImplemented,
    PreconditionFailed,
    RequestHeaderSectionTooLarge,
)
from objstore_core.base.io.incoming import Incoming, Receive, Watch, gathered
from objstore_core.base.io.streams import EMPTY, Body
from objstore_core.base.io.unannounced import announced
from objstore_core.base.names import random_hex
from objstore_core.tenants.principal import Caller

ACCOUNT_PREFIX = "AUTH_"

_TRUE = frozenset({"true", "1", "yes", "on", "t", "y"})


class Operation(NamedTuple):
    """`name` labels metrics and logs."""

    name: str


@dataclass(kw_only=True, slots=True)
class Request:
    """It is also the `Client` that policies see. Header values have one character for each byte."""

    method: str
    raw_path: bytes
    raw_query: bytes
    peer: str
    secure: bool
    tls_version: str | None
    request_id: str = field(default_factory=lambda: f"tx{random_hex(32)}")
    started: float = field(default_factory=monotonic)
    headers: dict[str, str] = field(default_factory=dict)
    query: dict[str, str] = field(default_factory=dict)
    operation: Operation = field(default_factory=lambda: Operation("Unknown"))
    incoming: Incoming | None = None
    bytes_in: int = 0
    bytes_out: int = 0

    # The decoded path and its parts; a part that it lacks is empty.
    path: str = ""
    account: str = ""
    container: str = ""
    key: str = ""
    # What the account and the container stand for, once that has been looked up.
    tenant_id: UUID | None = None
    bucket: str = ""

    caller: Caller | None = None
    who: Requester = field(init=False)
    is_temp_url: bool = False
    # The response is an object that everyone may always read.
    is_public: bool = False
    auth_type: str | None = None
    signature_version: str | None = None
    signature_age_ms: int | None = None
    payload_hash: str | None = None

    @classmethod
    def of(cls, scope: dict[str, Any]) -> Request:
        request = cls(
            method=scope["method"],
            raw_path=scope["raw_path"],
            raw_query=scope["query_string"],
            peer=scope["client"][0] if scope.get("client") else "",
            secure=scope["scheme"] == "https",
            tls_version=scope.get("tls_version"),
        )
        request.who = Requester(None, request)
        headers = request.headers
        for raw_name, raw_value in scope["headers"]:
            name, value = raw_name.decode("latin-1"), raw_value.strip().decode("latin-1")
            headers[name] = f"{headers[name]},{value}" if name in headers else value
        return request

    def parse(self, receive: Receive, watch: Watch, max_header_bytes: int) -> None:
        """Decode the path and the query, and find out how the body is framed."""
        coding = self.headers.get("transfer-encoding")
        if coding is not None:
            if coding.lower() != "chunked":
                raise OperationNotImplemented("The only transfer encoding is chunked.")
            self.incoming = Incoming(receive, None, watch)
        elif length := whole_number(self.headers.get("content-length", "0"), "Content-Length"):
            self.incoming = Incoming(receive, length, watch)
        if sum(map(len, self.headers.values())) > max_header_bytes:
            raise RequestHeaderSectionTooLarge()
        self.path = decoded_path(self.raw_path)
        try:
            pairs = parse_qsl(self.raw_query.decode(), keep_blank_values=True, errors="strict")
        except UnicodeError:
            raise InvalidRequest("The query is not valid UTF-8.") from None
        self.query = dict(pairs)

    async def body(self, limit: int, spool: Path) -> Body:
        """The body with its length, which for a chunked one takes reading it first."""
        self.check_length(limit)
        if self.incoming is None:
            return EMPTY
        if self.incoming.length is None:
            return await announced(self.incoming, expected=None, limit=limit, directory=spool)
        return await gathered(self.incoming)

    def check_length(self, limit: int) -> None:
        if self.incoming is None:
            if "content-length" not in self.headers:
                raise MissingContentLength()
        elif (self.incoming.length or 0) > limit:
            raise EntityTooLarge(f"The body may have at most {limit} bytes.")

    def metadata(self, kind: str) -> dict[str, str]:
        """The `X-KIND-Meta-*` headers. One that `X-Remove-KIND-Meta-*` names is empty."""
        removing, setting = f"x-remove-{kind}-meta-", f"x-{kind}-meta-"
        found = {n.removeprefix(removing): "" for n in self.headers if n.startswith(removing)}
        return found | {
            name.removeprefix(setting): value
            for name, value in self.headers.items()
            if name.startswith(setting)
        }


def is_true(text: str | None) -> bool:
    return (text or "").lower() in _TRUE


def whole_number(text: str, name: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 20):
        raise InvalidArgument(f"{name} must be a whole number.")
    return int(text)


def decoded_path(raw: bytes) -> str:
    try:
        path = unquote_to_bytes(raw).decode()
    except UnicodeError:
        path = "\0"
    if "\0" in path:
        raise PreconditionFailed("Invalid UTF8 or contains NULL")
    return path


def header_text(value: str) -> str:
    """A header's bytes as UTF-8 text."""
    return value.encode("latin-1").decode(errors="replace")


def header_value(text: str) -> str:
    return text.encode().decode("latin-1")
