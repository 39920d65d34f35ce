"""A `multipart/form-data` upload: the fields, then the file as a stream."""

from __future__ import annotations

from python_multipart.exceptions import FormParserError
from python_multipart.multipart import MultipartParser, parse_options_header

from objstore_core.base.errors import (
    InvalidArgument,
    MalformedPOSTRequest,
    MaxPostPreDataLengthExceeded,
)
from objstore_core.base.io.streams import Body
from objstore_core.base.names import MAX_KEY_BYTES

MAX_PREAMBLE_BYTES = 64 << 10
_STEP_BYTES = 4 << 10


class Form:
    """Call `read_fields`, then read it as the file's `Body`. Fields after the file are ignored."""

    def __init__(self, body: Body, content_type: str) -> None:
        kind, options = parse_options_header(content_type)
        boundary = options.get(b"boundary", b"")
        if kind.lower() != b"multipart/form-data" or not 1 <= len(boundary) <= 70:
            raise MalformedPOSTRequest()
        self.length: int | None = None
        self.trailer: dict[str, str] = {}
        self._body = body
        self._unparsed = b""
        self._fields: dict[str, str] = {}
        self._filename = ""
        self._name = ""
        self._header_name, self._header_value, self._data = bytearray(), bytearray(), bytearray()
        self._in_file = self._file_ended = False
        self._parser = MultipartParser(
            boundary,
            {
                "on_header_field": lambda data, a, b: self._header_name.extend(data[a:b]),
                "on_header_value": lambda data, a, b: self._header_value.extend(data[a:b]),
                "on_header_end": self._end_header,
                "on_headers_finished": self._begin_data,
                "on_part_data": lambda data, a, b: self._data.extend(data[a:b]),
                "on_part_end": self._end_part,
            },
        )

    async def read_fields(self) -> dict[str, str]:
        """The fields before the file, by lower-case name, with `${filename}` replaced."""
        parsed = 0
        while not self._in_file:
            if parsed >= MAX_PREAMBLE_BYTES:
                raise MaxPostPreDataLengthExceeded(
                    max_post_pre_data_length_bytes=MAX_PREAMBLE_BYTES
                )
            self._unparsed = self._unparsed or await self._body.read()
            step, self._unparsed = self._unparsed[:_STEP_BYTES], self._unparsed[_STEP_BYTES:]
            if not step:
                raise InvalidArgument(
                    "POST requires exactly one file upload per request.", argument_name="file"
                )
            parsed += len(step)
            self._feed(step)
        return {n: v.replace("${filename}", self._filename) for n, v in self._fields.items()}

    async def read(self) -> bytes:
        while not self._data and not self._file_ended:
            piece, self._unparsed = self._unparsed or await self._body.read(), b""
            if not piece:
                raise MalformedPOSTRequest("The form ends inside its file.")
            self._feed(piece)
        piece = bytes(self._data)
        self._data.clear()
        return piece

    def _feed(self, piece: bytes) -> None:
        try:
            self._parser.write(piece)
        except _EndOfFile:
            self._file_ended = True
        except (FormParserError, UnicodeError) as error:
            raise MalformedPOSTRequest() from error

    def _end_header(self) -> None:
        if self._header_name.lower() == b"content-disposition":
            _, options = parse_options_header(bytes(self._header_value))
            self._name = options.get(b"name", b"").decode().lower()
            self._filename = options.get(b"filename", b"").decode().rpartition("/")[2]
            if len(self._filename) > MAX_KEY_BYTES:
                raise MalformedPOSTRequest(f"A file name has at most {MAX_KEY_BYTES} characters.")
        self._header_name.clear()
        self._header_value.clear()

    def _begin_data(self) -> None:
        if not self._name or self._name in self._fields:
            raise MalformedPOSTRequest("Each form field needs a name, and may appear only once.")
        self._in_file = self._name == "file"

    def _end_part(self) -> None:
        if self._in_file:
            raise _EndOfFile
        self._fields[self._name] = self._data.decode()
        self._data.clear()


class _EndOfFile(Exception):
    """Stops the parser at the end of the file."""
