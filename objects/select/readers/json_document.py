"""Reads JSON documents of any size. Only the values at the FROM clause's path are built."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Any

import ijson

from objects.select.limits import MAX_DEPTH, MAX_RECORD_BYTES
from objects.select.readers import text
from objects.select.sql.paths import choose_key
from objects.select.sql.syntax import Name, Step, Wildcard
from objects.select.sql.values import MISSING
from objstore_core.base import errors

Event = tuple[str, Any]

_STARTS = ("start_map", "start_array")
_ENDS = ("end_map", "end_array")
# The escape of a high surrogate, followed by anything but that of a low one.
_UNPAIRED = re.compile(r"\\u[dD][89abAB]..(?:[^\\]|\\[^u]|\\u[^dD]|\\u[dD][^c-fC-F])")


def read(chunks: Iterable[bytes], path: Sequence[Step]) -> Iterator[Any]:
    """The values at `path` in each root value, as `paths.expand` would give them."""
    events = chain.from_iterable(_event_batches(chunks))
    for event in events:
        yield from _follow(event, events, path, 0)


def _event_batches(chunks: Iterable[bytes]) -> Iterator[list[Event]]:
    events = ijson.sendable_list()
    parser = ijson.basic_parse_coro(events, multiple_values=True)
    offset = token_bytes = 0
    is_blank = True
    for piece in _without_unpaired(text.decoded(chunks)):
        if not piece:
            continue  # the parser takes no bytes for the end of its input
        data = piece.encode()
        offset += len(data)
        is_blank = is_blank and piece.isspace()
        _feed(parser, data, offset)
        # The parser buffers a string until it ends.
        token_bytes = 0 if events else token_bytes + len(data)
        if token_bytes > MAX_RECORD_BYTES:
            raise errors.OverMaxRecordSize(f"The value at byte {offset} is longer than 1 MiB.")
        yield events
        events.clear()
    if is_blank:
        return
    # After a complete value, the parser would take a string that is cut off for the end of its
    # input. A line break cannot be in a string.
    _feed(parser, b"\n", offset)
    _feed(parser, None, offset)
    yield events


def _without_unpaired(pieces: Iterable[str]) -> Iterator[str]:
    """The parser would silently put another character in the place of an unpaired surrogate."""
    recent = ""
    for piece in pieces:
        recent = (recent[-9:] + piece).replace("\\\\", "__")
        if match := _UNPAIRED.search(recent):
            raise errors.JSONParsingError(f"A string has the unpaired surrogate {match[0][:6]}.")
        yield piece


def _feed(parser: Any, data: bytes | None, offset: int) -> None:
    try:
        if data is None:
            parser.close()
        else:
            parser.send(data)
    except (ijson.JSONError, ValueError, ArithmeticError, SystemError) as error:
        reason = " ".join(str(error).split())[:200].removesuffix(" (right here) ------^")
        raise errors.JSONParsingError(f"Invalid JSON before byte {offset}: {reason}") from None


def _follow(
    first: Event, events: Iterator[Event], path: Sequence[Step], depth: int
) -> Iterator[Any]:
    """Consume the value that begins with `first`, `depth` steps down the path."""
    if depth == len(path):
        yield _build(first, events, depth)
        return
    step = path[depth]
    wants_object = isinstance(step, Name) or step is Wildcard.MEMBERS
    if first[0] != ("start_map" if wants_object else "start_array"):
        _skip(first, events, depth)
        yield MISSING
        return
    has_match = False
    similar: list[str] = []
    for index, event in enumerate(events):
        if event[0] in _ENDS:
            break
        key = event[1]
        if wants_object:
            event = next(events)
        if isinstance(step, Name):
            is_match = step.matches(key)
            if key.lower() == step.text.lower() and key not in similar:
                similar.append(key)
                if is_match:
                    choose_key(step, similar)  # raises if the name has become ambiguous
        else:
            is_match = isinstance(step, Wildcard) or step == index
        if is_match:
            has_match = True
            yield from _follow(event, events, path, depth + 1)
        else:
            _skip(event, events, depth + 1)
    if not has_match:
        if isinstance(step, Name):
            choose_key(step, similar)  # raises if only the case differs
        yield MISSING


def _skip(first: Event, events: Iterator[Event], depth: int) -> None:
    level = depth
    for kind, _ in chain((first,), events):
        if kind in _STARTS:
            level += 1
            if level > MAX_DEPTH:
                raise _too_deep()
        elif kind in _ENDS:
            level -= 1
        if level == depth:
            return


def _build(first: Event, events: Iterator[Event], depth: int) -> Any:
    """One record. Its size is counted as if it had no white space or escapes."""
    root: list[Any] = []
    parents: list[Any] = []
    container: Any = root
    key, size = "", -1
    for kind, value in chain((first,), events):
        if kind in _ENDS:
            container = parents.pop()
        else:
            if type(value) is str:
                size += 3 + (len(value) if value.isascii() else len(value.encode()))
            else:
                size += 2 if kind in _STARTS else 1 + len(str(value))
            if size > MAX_RECORD_BYTES:
                raise errors.OverMaxRecordSize(
                    "A record is longer than 1 MiB. Select the parts of a large document with a"
                    " path, such as S3Object[*][*] or S3Object[*].items[*]."
                )
            if kind == "map_key":
                key = value
                continue
            if kind in _STARTS:
                value = {} if kind == "start_map" else []
            if type(container) is dict:
                container[key] = value
            else:
                container.append(value)
            if kind in _STARTS:
                parents.append(container)
                container = value
                if depth + len(parents) > MAX_DEPTH:
                    raise _too_deep()
        if not parents:
            break
    return root[0]


def _too_deep() -> errors.StoreError:
    return errors.JSONParsingError(f"The document is nested deeper than {MAX_DEPTH} levels.")
