"""What a running query reports."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Records:
    """Whole records of the result, in UTF-8, each with its delimiter."""

    data: bytes


@dataclass(frozen=True)
class Counters:
    """Bytes read from the object, bytes after decompression, and bytes of the result."""

    bytes_scanned: int = 0
    bytes_processed: int = 0
    bytes_returned: int = 0


class Progress(Counters):
    """The counters so far."""


class Stats(Counters):
    """The final counters. This is the last event, and only a complete result has it."""


class KeepAlive:
    """The query is waiting or running, and has had nothing to report for a while."""


Event = Records | Progress | Stats | KeepAlive
