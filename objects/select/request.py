"""A query and its options, as every API passes them. Invalid options are refused on creation."""

from __future__ import annotations

from dataclasses import dataclass

from objects.select.limits import MAX_DELIMITER_LENGTH, MAX_EXPRESSION_BYTES
from objstore_core.base import errors

COMPRESSIONS = ("NONE", "GZIP", "BZIP2")
HEADER_MODES = ("NONE", "USE", "IGNORE")
JSON_TYPES = ("DOCUMENT", "LINES")
QUOTE_MODES = ("ASNEEDED", "ALWAYS")


@dataclass(frozen=True, kw_only=True)
class CsvDialect:
    """An empty `quote_character` turns quoting off. The escape character defaults to it."""

    field_delimiter: str = ","
    record_delimiter: str = "\n"
    quote_character: str = '"'
    quote_escape_character: str = ""

    @property
    def escape(self) -> str:
        return self.quote_escape_character or self.quote_character

    def __post_init__(self) -> None:
        _check_delimiter("field delimiter", self.field_delimiter)
        _check_delimiter("record delimiter", self.record_delimiter)
        _check_character("quote character", self.quote_character)
        _check_character("quote escape character", self.quote_escape_character)
        field, record, quote = self.field_delimiter, self.record_delimiter, self.quote_character
        if field in record or record in field or (quote and quote in field + record):
            raise errors.InvalidRequestParameter(
                "The field delimiter, the record delimiter and the quote character must differ."
            )


@dataclass(frozen=True, kw_only=True)
class CsvInput(CsvDialect):
    """`comments` is None if it was not given. An empty one turns comment lines off."""

    file_header_info: str = "NONE"
    comments: str | None = None
    allow_quoted_record_delimiter: bool = False

    @property
    def comment_character(self) -> str:
        return "#" if self.comments is None else self.comments

    def __post_init__(self) -> None:
        super().__post_init__()
        _check_character("comment character", self.comment_character)
        if self.file_header_info not in HEADER_MODES:
            raise errors.InvalidFileHeaderInfo()


@dataclass(frozen=True, kw_only=True)
class JsonInput:
    type: str = "DOCUMENT"

    def __post_init__(self) -> None:
        if self.type not in JSON_TYPES:
            raise errors.InvalidJsonType()


@dataclass(frozen=True)
class ParquetInput:
    """Parquet has no options."""


@dataclass(frozen=True, kw_only=True)
class CsvOutput(CsvDialect):
    quote_fields: str = "ASNEEDED"

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.quote_fields not in QUOTE_MODES:
            raise errors.InvalidQuoteFields()


@dataclass(frozen=True, kw_only=True)
class JsonOutput:
    record_delimiter: str = "\n"

    def __post_init__(self) -> None:
        _check_delimiter("record delimiter", self.record_delimiter)


@dataclass(frozen=True, kw_only=True)
class ScanRange:
    """`end` is inclusive. Without `start`, it is a number of bytes at the end of the object."""

    start: int | None = None
    end: int | None = None

    def __post_init__(self) -> None:
        given = [bound for bound in (self.start, self.end) if bound is not None]
        if not given:
            raise errors.InvalidScanRange("A scan range needs a start, an end or both.")
        if min(given) < 0 or given[0] > given[-1]:
            raise errors.InvalidScanRange()

    def within(self, size: int) -> range:
        """The offsets that it covers in an object of this size."""
        if self.start is None:
            return range(max(0, size - (self.end or 0)), size)
        stop = size if self.end is None else min(size, self.end + 1)
        return range(min(self.start, size), stop)


Input = CsvInput | JsonInput | ParquetInput
Output = CsvOutput | JsonOutput


@dataclass(frozen=True, kw_only=True)
class SelectRequest:
    expression: str
    input: Input
    output: Output
    compression: str = "NONE"
    scan_range: ScanRange | None = None
    progress: bool = False

    def __post_init__(self) -> None:
        if len(self.expression.encode()) > MAX_EXPRESSION_BYTES:
            raise errors.ExpressionTooLong()
        if self.compression not in COMPRESSIONS:
            raise errors.InvalidCompressionFormat()
        if self.compression != "NONE" and isinstance(self.input, ParquetInput):
            raise errors.InvalidCompressionFormat(
                "Parquet compresses its own columns; set the compression type to NONE."
            )
        if self.scan_range is not None and not self._is_splittable:
            raise errors.UnsupportedScanRangeInput()

    @property
    def _is_splittable(self) -> bool:
        if self.compression != "NONE":
            return False
        if isinstance(self.input, CsvInput):
            # In a run such as "|||", only a scan from the start can tell where "||" begins.
            mark = self.input.record_delimiter
            overlaps_itself = any(mark.startswith(mark[at:]) for at in range(1, len(mark)))
            return not (self.input.allow_quoted_record_delimiter or overlaps_itself)
        return isinstance(self.input, ParquetInput) or self.input.type == "LINES"


def _check_delimiter(name: str, value: str) -> None:
    if not 0 < len(value) <= MAX_DELIMITER_LENGTH:
        raise errors.InvalidRequestParameter(
            f"The {name} must have 1 to {MAX_DELIMITER_LENGTH} characters."
        )
    if value in (r"\t", r"\n", r"\r", r"\r\n"):
        raise errors.InvalidRequestParameter(
            f"The {name} is the text {value}, with a backslash. Send the control character itself."
        )


def _check_character(name: str, value: str) -> None:
    if len(value) > 1:
        raise errors.InvalidRequestParameter(f"The {name} must be a single character.")
