"""Reads Parquet by ranges: the footer, and then the wanted columns of the wanted row groups.

This is the only module that needs pyarrow.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator
from decimal import Decimal
from itertools import repeat
from textwrap import shorten
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from pyarrow import types

from objects.select.readers.source import Source
from objects.select.sql import timestamps
from objects.select.sql.values import shown
from objstore_core.base import errors

Conversion = Callable[[Any], Any]

_BATCH_ROWS = 512
_BUFFER_BYTES = 512 << 10
_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}


def read(source: Source, members: set[str] | None, offsets: range | None) -> Iterator[Any]:
    """The rows, with the columns whose names in lower case are in `members`, or with all."""
    try:
        file = pq.ParquetFile(
            _RangeFile(source),
            buffer_size=_BUFFER_BYTES,
            pre_buffer=False,
            # In nanoseconds, a year before 1678 or after 2261 would silently wrap around.
            coerce_int96_timestamp_unit="us",
        )
        names = [
            name for name in file.schema_arrow.names if members is None or name.lower() in members
        ]
        for index in range(file.num_row_groups):
            group = file.metadata.row_group(index)
            if offsets is not None and _start(group) not in offsets:
                continue
            if not names:
                yield from repeat({}, group.num_rows)
                continue
            row_count = 0
            for batch in file.iter_batches(_BATCH_ROWS, [index], names, use_threads=False):
                row_count += batch.num_rows
                source.count_processed(batch.nbytes)
                columns = [_values(name, batch) for name in names]
                for row in zip(*columns, strict=True):
                    yield dict(zip(names, row, strict=True))
            # Arrow stops without an error when the columns end early.
            if row_count != group.num_rows:
                raise ValueError(f"row group {index} has {row_count} of its {group.num_rows} rows")
    except MemoryError:
        raise
    except (pa.ArrowException, OSError, KeyError, ValueError) as error:
        raise errors.ParquetParsingError(f"Invalid Parquet: {error!s:.200}") from None


def _start(group: Any) -> int:
    if not group.num_columns:
        return 0
    first = group.column(0)
    return int(first.dictionary_page_offset or first.data_page_offset)


def _values(name: str, batch: Any) -> list[Any]:
    column = batch.column(name)
    try:
        stored, convert = _mapping(column.type)
        values: list[Any] = (column if stored == column.type else column.cast(stored)).to_pylist()
        return values if convert is _unchanged else list(map(_nullable(convert), values))
    except TypeError, UnicodeDecodeError, OverflowError, pa.ArrowNotImplementedError:
        # After `SELECT *`, the user may have no other way to learn the names.
        others = ", ".join(shown(one) for one in batch.schema.names if one != name)
        hint = f" The other columns are {shorten(others, 1000)}." if others else ""
        raise errors.UnsupportedParquetType(
            f"The column {shown(name)} of type {column.type!s:.100} has values that SQL cannot"
            f" represent. Leave it out of the query.{hint}"
        ) from None


def _unchanged(value: Any) -> Any:
    return value


def _nullable(convert: Conversion) -> Conversion:
    return lambda value: None if value is None else convert(value)


def _mapping(kind: Any) -> tuple[Any, Conversion]:
    """The Arrow type to read a column as, and what makes SQL values of that type's values."""
    if types.is_dictionary(kind):
        return _mapping(kind.value_type)
    if types.is_timestamp(kind):
        digits = _DIGITS[kind.unit]
        return pa.int64(), lambda ticks: timestamps.from_epoch(ticks, digits)
    if types.is_date32(kind):
        return pa.int32(), timestamps.from_epoch_days
    if types.is_time(kind):
        return pa.string(), _unchanged
    if types.is_int64(kind) or types.is_uint64(kind) or types.is_duration(kind):
        return kind if types.is_integer(kind) else pa.int64(), Decimal
    if types.is_float32(kind):
        # By way of its shortest text, so that 0.1 does not become 0.10000000149011612.
        return pa.string(), float
    if types.is_floating(kind):
        return pa.float64(), _unchanged
    if types.is_binary(kind) or types.is_large_binary(kind) or types.is_fixed_size_binary(kind):
        return kind, bytes.decode  # Arrow also reads ENUM as binary
    if types.is_nested(kind):
        return _nested_mapping(kind)
    if isinstance(kind, pa.BaseExtensionType):
        return (kind, str) if kind.extension_name == "arrow.uuid" else _mapping(kind.storage_type)
    plain = (types.is_null, types.is_boolean, types.is_integer, types.is_decimal)
    if any(test(kind) for test in plain) or str(kind) in ("string", "large_string", "string_view"):
        return kind, _unchanged
    raise TypeError(kind)


def _nested_mapping(kind: Any) -> tuple[Any, Conversion]:
    if types.is_struct(kind):
        mappings = {field.name: _mapping(field.type) for field in kind}
        members = {name: _nullable(convert) for name, (_, convert) in mappings.items()}
        stored = pa.struct([field.with_type(mappings[field.name][0]) for field in kind])
        return stored, lambda struct: {name: members[name](struct[name]) for name in members}
    if types.is_map(kind):
        (key_type, key), (item_type, convert) = _mapping(kind.key_type), _mapping(kind.item_type)
        item = _nullable(convert)
        return pa.map_(key_type, item_type), lambda pairs: {str(key(k)): item(v) for k, v in pairs}
    stored, convert = _mapping(kind.value_type)
    element = _nullable(convert)
    return pa.large_list(stored), lambda elements: list(map(element, elements))


class _RangeFile(io.RawIOBase):
    def __init__(self, source: Source) -> None:
        self._source = source
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._position = max(0, offset + (0, self._position, self._source.size)[whence])
        return self._position

    def read(self, size: int = -1) -> bytes:
        stop = self._source.size if size < 0 else self._position + size
        data = self._source.read(self._position, stop)
        self._position += len(data)
        return data
