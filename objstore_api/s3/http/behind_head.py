"""Parsers that take a request up behind its head.

One is needed where another parser has read the head but not the whole body:

- A body offers another protocol (`Upgrade: h2c` of curl and of Java). HTTP lets us answer as if
  nothing had been offered (RFC 9110, 7.8), but the parser thinks every offer accepted and skips the
  request's body.
- A body is long: nothing has to be looked for in it, and the parser would copy each piece.

Not here: when one is needed (objstore_api.s3.http.connection).

Promise: the body ends where the framing of its own head says, and nowhere else.
"""

from __future__ import annotations

from typing import Protocol

import httptools

from objstore_api.s3.http.exchange import Exchange, Headers

# With less to come another parser costs more than it saves.
_LONG_BYTES = 512 << 10


class Reader(Protocol):
    """What a parser calls."""

    def on_message_begin(self) -> None: ...
    def on_url(self, url: bytes) -> None: ...
    def on_header(self, name: bytes, value: bytes) -> None: ...
    def on_headers_complete(self) -> None: ...
    def on_body(self, body: bytes) -> None: ...
    def on_message_complete(self) -> None: ...


def parser_behind(reader: Reader, framing: Headers) -> httptools.HttpRequestParser:
    """A parser in the middle of a request: its head, with these framing fields, has been read."""
    parser = httptools.HttpRequestParser(_BehindHead(reader))
    fields = b"".join(b"%b: %b\r\n" % field for field in framing)
    parser.feed_data(b"PUT / HTTP/1.1\r\n%b\r\n" % fields)
    return parser


def parser_of_rest(
    reader: Reader, exchange: Exchange | None, size: int
) -> httptools.HttpRequestParser:
    """The same, with so many bytes of the body still to come; behind the last one nothing may."""
    framing = [(b"content-length", b"%d" % size)]
    if exchange is not None and not exchange.keeps_alive:
        framing.append((b"connection", b"close"))
    return parser_behind(reader, framing)


def unparsed(exchange: Exchange) -> int:
    """How many bytes of a long body are still to come, none of which the parser need see; else 0.

    Of a chunked one it must see all.
    """
    for name, value in exchange.scope["headers"]:
        if name == b"content-length":
            # Zeros in front are allowed, and int() takes only so many digits.
            left = int(value.strip().lstrip(b"0") or b"0") - exchange.taken
            return left if left >= _LONG_BYTES else 0
    return 0


class _BehindHead:
    """Hands on what a parser finds behind the first head, and all of what follows."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._is_in_head = True
        self.on_body = reader.on_body
        self.on_message_complete = reader.on_message_complete

    def on_message_begin(self) -> None:
        if not self._is_in_head:
            self._reader.on_message_begin()

    def on_url(self, url: bytes) -> None:
        if not self._is_in_head:
            self._reader.on_url(url)

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._is_in_head:
            self._reader.on_header(name, value)

    def on_headers_complete(self) -> None:
        if self._is_in_head:
            self._is_in_head = False
        else:
            self._reader.on_headers_complete()
