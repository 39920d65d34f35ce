"""The messages between a server process and one of its query workers, on a socket pair.

A message is a kind, a length and that many bytes. The server sends `QUERY`. From then on it only
answers each `READ` with one `DATA`, until the worker sends `DONE` or `FAILED`. The worker asks for
input when it needs it, and blocks while its output is not taken, so neither side buffers much.
"""

from __future__ import annotations

import struct
from enum import IntEnum

HEADER = struct.Struct("!BI")
RANGE = struct.Struct("!QQ")
COUNTERS = struct.Struct("!QQQ")


class Kind(IntEnum):
    QUERY = 1  # a pickle of the request, the object's size and the time limit in seconds
    DATA = 2  # one or more bytes from the start of the range
    READ = 3  # RANGE
    RECORDS = 4
    PROGRESS = 5  # COUNTERS
    DONE = 6  # COUNTERS
    FAILED = 7  # an error's code, a space and its message
