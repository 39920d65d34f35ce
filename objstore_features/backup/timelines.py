"""WAL positions, segment names and timeline histories, as PostgreSQL writes them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

_END_OF_WAL = 1 << 64


class Span(NamedTuple):
    """The part [begin, end) of the WAL that was written on one timeline."""

    timeline: int
    begin: int
    end: int


def parse_lsn(text: str) -> int:
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def format_lsn(lsn: int) -> str:
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


def segment_name(timeline: int, lsn: int, segment_bytes: int) -> str:
    """The name of the WAL file that contains `lsn`."""
    return f"{timeline:08X}{lsn >> 32:08X}{(lsn & 0xFFFFFFFF) // segment_bytes:08X}"


def parse_segment_name(name: str, segment_bytes: int) -> tuple[int, int]:
    """The timeline and the first position of a WAL file."""
    return int(name[:8], 16), (int(name[8:16], 16) << 32) + int(name[16:], 16) * segment_bytes


def parse_history(timeline: int, content: bytes) -> list[Span]:
    """The ancestors of a timeline, oldest first, and then the timeline itself."""
    spans, begin = [], 0
    for line in content.decode(errors="replace").splitlines():
        fields = line.split()
        if fields and not fields[0].startswith("#"):
            spans.append(Span(int(fields[0]), begin, parse_lsn(fields[1])))
            begin = spans[-1].end
    return [*spans, Span(timeline, begin, _END_OF_WAL)]


def format_history(spans: Sequence[Span]) -> bytes:
    """The history file of the last of these timelines."""
    return "".join(f"{one.timeline}\t{format_lsn(one.end)}\t\n" for one in spans[:-1]).encode()


def span_at(spans: Sequence[Span], lsn: int) -> Span:
    """The timeline on which the byte at `lsn` was written."""
    return next(span for span in spans if lsn < span.end)
