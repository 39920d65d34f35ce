"""Calls of Linux that some Pythons leave out of `os`: conda-forge's and uv's are compiled against a
C library older than these calls, and run with one that has them.

Here: those the store uses, taken from `os` where it has them. Numbers: linux/fs.h, linux/memfd.h.
"""

from __future__ import annotations

import ctypes
import os
import struct
from collections.abc import Callable
from functools import cache

RWF_DSYNC = 0x2
RWF_NOWAIT = 0x8
_MFD_CLOEXEC = 0x1

_VECTOR = struct.Struct("@PN")  # address length
# With the interpreter's lock kept: neither call waits.
_libc = ctypes.PyDLL(None, use_errno=True)


def memory_file(name: str) -> int:
    """A descriptor of a new file that is in memory only (memfd_create(2)), closed on exec."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, os.MFD_CLOEXEC)
    return _checked(_libc.memfd_create(name.encode(), _MFD_CLOEXEC))


def _by_os(fd: int, place: bytearray | memoryview, offset: int) -> int:
    return os.preadv(fd, [place], offset, RWF_NOWAIT)


def _by_libc(fd: int, place: bytearray | memoryview, offset: int) -> int:
    if not place:
        return 0
    address = ctypes.addressof(ctypes.c_char.from_buffer(place))
    return _checked(_preadv2()(fd, _VECTOR.pack(address, len(place)), 1, offset, RWF_NOWAIT))


@cache
def _preadv2() -> Callable[..., int]:
    found = _libc.preadv2
    found.restype = ctypes.c_ssize_t
    found.argtypes = [ctypes.c_int, ctypes.c_char_p, ctypes.c_int, ctypes.c_long, ctypes.c_int]
    return found


# Read into a buffer what the page cache has (preadv2(2), RWF_NOWAIT): how many bytes that were.
# OSError where it has nothing.
read_now = _by_os if hasattr(os, "RWF_NOWAIT") else _by_libc


def _checked(result: int) -> int:
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, os.strerror(error))
    return result
