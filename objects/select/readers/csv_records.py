"""Reads CSV as lists of fields. Blank lines and comment lines are skipped."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator
from itertools import chain, repeat

from objects.select.limits import MAX_RECORD_BYTES
from objects.select.readers import text
from objects.select.readers.source import Source
from objects.select.request import CsvInput
from objstore_core.base import errors

Record = list[str]

_LINE_BREAKS = ("\n", "\r\n", "\r")
# Some programs write this first line for Excel.
_DELIMITER_HINT = re.compile(r"sep=([^\r])\r?")


def read(
    source: Source, options: CsvInput, compression: str, offsets: range | None
) -> tuple[Record | None, Iterator[Record]]:
    """The header if its names are in use, and the records. An empty object has an empty header."""
    ranges = [range(source.size)] if offsets is None else _scanned(source, options, offsets)
    records = chain.from_iterable(CsvParser(options).batches(source.chunks(ranges, compression)))
    header = None if options.file_header_info == "NONE" else next(records, [])
    return header if options.file_header_info == "USE" else None, records


def _scanned(source: Source, options: CsvInput, offsets: range) -> list[range]:
    """The lines of a scan range, after the header line wherever that is."""
    lines = text.whole_lines(source, offsets, options.record_delimiter)
    if options.file_header_info == "NONE":
        return [lines]
    start = stop = 0
    while stop < source.size:
        start, stop = stop, text.next_line_start(source, stop + 1, options.record_delimiter)
        line = source.peek(start, stop).decode("utf-8-sig", "replace")
        line = line.removesuffix(options.record_delimiter)
        if _is_data(line, options) and not (start == 0 and _DELIMITER_HINT.fullmatch(line)):
            break
    return [range(stop), range(max(stop, lines.start), lines.stop)]


def _before_header(line: str, options: CsvInput) -> str:
    """The first line of an object with a header, or a blank one if it is to be skipped."""
    delimiter = options.field_delimiter
    if hint := _DELIMITER_HINT.fullmatch(line):
        if hint[1] != delimiter:
            raise errors.CSVParsingError(f"Line 1 says that the field delimiter is {hint[1]!r}.")
        return ""
    first, *others = line.removesuffix("\r").split(delimiter)
    if options.comments is None and first == options.comment_character and any(others):
        raise errors.CSVParsingError(
            "Line 1 could be a comment, or a header whose first column is '#'."
            " Set Comments to '#' for a comment, or to an empty value for a header."
        )
    return line


def _is_data(line: str, options: CsvInput) -> bool:
    return line not in ("", "\r") and line[0] != options.comment_character


class CsvParser:
    """Splits fields. A batch of plain lines goes through `str.split` or the `csv` module.

    `_parse` defines the dialect, and takes every batch that those two could read differently.
    """

    def __init__(self, options: CsvInput) -> None:
        self._options = options
        quote, escape = re.escape(options.quote_character), re.escape(options.escape)
        self._is_doubled = options.escape == options.quote_character
        if not quote or self._is_doubled:
            content = f"(?:[^{quote or '.'}]++|{quote}{quote})*+"
            escaped = f"{quote}({quote})"
        else:
            content = f"(?:[^{quote}{escape}]++|{escape}[{quote}{escape}]?|{quote}{quote})*+"
            escaped = f"(?:{escape}|{quote}(?={quote}))([{quote}{escape}])"
        self._content, self._escaped = re.compile(content), re.compile(escaped)
        # The record whose last field has an open quote, and that field's lines so far.
        self._fields: Record = []
        self._open: list[str] | None = None
        self._first_line = self._record_bytes = 0
        csv.field_size_limit(MAX_RECORD_BYTES)

    def batches(self, chunks: Iterable[bytes]) -> Iterator[Iterable[Record]]:
        """Each batch must be consumed before the next one is asked for."""
        for number, block, lines in text.line_batches(chunks, self._options.record_delimiter):
            if number == 1 and self._options.file_header_info != "NONE":
                lines[0] = _before_header(lines[0], self._options)
            plain = self._split_plain(block, lines) if self._open is None else None
            yield self._parse(lines, number) if plain is None else plain
        if self._open is not None:
            raise errors.CSVParsingError(f"A quote on line {self._first_line} is never closed.")

    def _split_plain(self, block: str, lines: list[str]) -> Iterable[Record] | None:
        options = self._options
        if options.record_delimiter != "\n":
            if any(mark in "".join(lines) for mark in "\r\n"):
                return None
        elif "\r" in block:
            lines = [line.removesuffix("\r") for line in lines]
            if "\r" in "".join(lines):
                return None
        if "" in lines or (options.comment_character and options.comment_character in block):
            lines = [line for line in lines if _is_data(line, options)]
        delimiter, quote = options.field_delimiter, options.quote_character
        if not quote or quote not in block:
            return map(str.split, lines, repeat(delimiter))
        if not self._is_doubled or len(delimiter) > 1 or {delimiter, quote} & set("\r\n\0 "):
            return None
        try:
            records = list(csv.reader(lines, delimiter=delimiter, quotechar=quote, strict=True))
        except csv.Error:
            return None
        return records if len(records) == len(lines) else None

    def _parse(self, lines: list[str], first_number: int) -> Iterator[Record]:
        options = self._options
        for number, line in enumerate(lines, first_number):
            if self._open is None:
                if not _is_data(line, options):
                    continue
                self._fields, self._first_line, self._record_bytes = [], number, 0
            self._record_bytes += len(line.encode())
            if self._parse_line(line, number):
                if self._record_bytes > MAX_RECORD_BYTES + line.endswith("\r"):
                    raise self._too_long()
                yield self._fields
            elif not options.allow_quoted_record_delimiter:
                raise errors.CSVEscapingRecordDelimiter(
                    f"A quoted field is still open at the end of line {number}."
                    " If fields contain line breaks, set AllowQuotedRecordDelimiter."
                )
            else:
                self._record_bytes += len(options.record_delimiter)
                if self._record_bytes > MAX_RECORD_BYTES:
                    raise self._too_long()

    def _too_long(self) -> errors.StoreError:
        return errors.OverMaxRecordSize(
            f"The record that starts on line {self._first_line} is longer than 1 MiB."
        )

    def _parse_line(self, line: str, number: int) -> bool:
        """Add the line's fields to the record, and tell whether that is complete."""
        options = self._options
        delimiter, quote = options.field_delimiter, options.quote_character
        end = len(line.removesuffix("\r") if options.record_delimiter == "\n" else line)
        position = 0
        while True:
            if self._open is None and quote and line.startswith(quote, position):
                self._open, position = [], position + 1
            if self._open is None:
                stop = line.find(delimiter, position, end)
                stop = end if stop < 0 else stop
                self._fields.append(self._unquoted(line[position:stop], number))
            else:
                content = self._content.match(line, position)
                assert content is not None
                self._open.append(self._escaped.sub(r"\1", content[0]))
                if content.end() == len(line):
                    return False
                self._fields.append(options.record_delimiter.join(self._open))
                self._open, stop = None, content.end() + 1
            if stop >= end:
                return True
            if not line.startswith(delimiter, stop):
                raise errors.CSVUnescapedQuote(
                    f"On line {number}, the closing quote in column {stop} is followed by"
                    f" {line[stop]!r}. Check the delimiters and the quote escape character."
                )
            position = stop + len(delimiter)

    def _unquoted(self, field: str, number: int) -> str:
        if self._options.record_delimiter in _LINE_BREAKS and ("\r" in field or "\n" in field):
            found = "carriage return" if "\r" in field else "line feed"
            raise errors.CSVParsingError(
                f"Line {number} has a {found} outside quotes."
                " Set RecordDelimiter to the line ending that the object uses."
            )
        return field
