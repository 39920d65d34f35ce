"""How much of what was written to a client it has not taken yet."""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress
from fcntl import ioctl
from termios import TIOCOUTQ

from objstore_core.base.io import linux


def size(transport: asyncio.Transport) -> int:
    """Bytes that wait here and in the kernel, those on their way included (tcp(7), SIOCOUTQ)."""
    waiting = transport.get_write_buffer_size()
    sock = transport.get_extra_info("socket")
    if sock is None:  # a TLS transport that has just lost its connection
        return waiting
    with suppress(OSError, ValueError):  # closed at this moment
        waiting += int.from_bytes(ioctl(sock.fileno(), TIOCOUTQ, bytes(4)), sys.byteorder)
    return waiting


def limit(transport: asyncio.Transport, size_bytes: int) -> None:
    """Let only this much wait in the kernel, and next to nothing here.

    The kernel would take megabytes for a slow client, and a container is charged for them. Bytes
    in flight do not count, so a distant client is not slowed down.
    """
    # Any unsent rest keeps its whole piece in memory. With 0, a TLS transport would never resume.
    transport.set_write_buffer_limits(high=1, low=0)
    if (sock := transport.get_extra_info("socket")) is not None:
        linux.tune_tcp(sock, linux.TCP_NOTSENT_LOWAT, size_bytes)
