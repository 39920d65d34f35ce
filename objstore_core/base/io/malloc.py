"""Memory for large buffers: kept for the next request, and on a page's border where that is needed.

By default glibc gives every freed megabyte back to the kernel and faults it in again for the next
one: measured on a 2-core machine, that is 0.9 of the 1.1 ms a 1 MiB read from the page cache costs.

Here: three settings of the process, which do nothing elsewhere than with glibc; buffers that are
not zeroed first, and some that begin on a page.
"""

import ctypes
from contextlib import suppress
from mmap import PAGESIZE

from objstore_core.base.config import config

_TRIM_THRESHOLD, _MMAP_THRESHOLD, _ARENA_MAX = -1, -3, -8

# What stays with the process at most, beyond what it uses; buffers up to this size are reused.
KEPT_BYTES = 64 << 20
_LARGEST_BUFFER = 8 << 20
# Threads share arenas: each would keep its own otherwise.
_ARENAS = 2


def keep_freed_buffers() -> None:
    """Set it for this process. Harmless when repeated."""
    try:
        mallopt = ctypes.CDLL(None).mallopt
    except OSError, AttributeError:
        return
    mallopt(_ARENA_MAX, _ARENAS)
    mallopt(_MMAP_THRESHOLD, _LARGEST_BUFFER)
    mallopt(_TRIM_THRESHOLD, min(KEPT_BYTES, config().memory.limit // 64))


def release_freed_buffers() -> None:
    """Return the memory that `keep_freed_buffers` kept, once the process is idle."""
    with suppress(OSError, AttributeError):
        ctypes.CDLL(None).malloc_trim(0)


_bytearray = ctypes.pythonapi.PyByteArray_FromStringAndSize
_bytearray.restype = ctypes.py_object
_bytearray.argtypes = [ctypes.c_char_p, ctypes.c_ssize_t]


def unfilled(size: int) -> bytearray:
    """What memory held before: for who fills all of it. `bytearray(size)` writes zeros first, a
    megabyte of them in the time of a hundred lines of Python, and lets no other thread run.
    """
    made: bytearray = _bytearray(None, size)
    return made


def page_aligned(size: int) -> memoryview:
    """The same, beginning on a page: what is written past the page cache must.

    They come from the heap, which keeps its pages: a mapping of its own would be faulted in for
    every buffer.
    """
    whole = memoryview(unfilled(size + PAGESIZE))
    start = -ctypes.addressof(ctypes.c_char.from_buffer(whole)) % PAGESIZE
    return whole[start : start + size]
