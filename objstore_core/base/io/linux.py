"""Linux calls and constants that some builds of Python or of the C library lack.

conda-forge's and uv's Pythons are compiled against old headers, and run on kernels that have these
features. The numbers are from linux/fs.h, linux/memfd.h, linux/tcp.h and asm/unistd.h.
"""

from __future__ import annotations

import ctypes
import errno
import os
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path

RWF_DSYNC = 0x2
RWF_NOWAIT = 0x8
TCP_NOTSENT_LOWAT = 25
_MFD_CLOEXEC = 0x1
_AT_FDCWD = -100
_RENAME_EXCHANGE = 0x2
_SYSCALLS = {
    "x86_64": {"memfd_create": 319, "renameat2": 316},
    "aarch64": {"memfd_create": 279, "renameat2": 276},
}

_VECTOR = struct.Struct("@PN")  # address length
# With the interpreter's lock kept: preadv2 does not wait.
_libc = ctypes.PyDLL(None, use_errno=True)


def memory_file(name: str) -> int:
    """A descriptor of a new file that is in memory only (memfd_create(2)), closed on exec."""
    return _system_call("memfd_create", name.encode(), _MFD_CLOEXEC)


def exchange(one: Path, other: Path) -> None:
    """Swap two paths of one file system atomically."""
    try:
        _system_call("renameat2", _AT_FDCWD, bytes(one), _AT_FDCWD, bytes(other), _RENAME_EXCHANGE)
    except OSError as error:
        error.filename = str(other)
        raise


def sync_file_system(fd: int) -> None:
    """Like an fsync of every file on the descriptor's file system (syncfs(2))."""
    _system_call("syncfs", fd)


def tune_tcp(sock: socket.socket, option: int, value: int) -> None:
    """Set an option that the connection can work without. Sandboxed kernels refuse some."""
    with suppress(OSError, ValueError):  # uvloop raises ValueError for a closed socket
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def _system_call(name: str, *arguments: int | bytes) -> int:
    """Call the C library's wrapper, or the kernel directly if there is none."""
    libc = ctypes.CDLL(None, use_errno=True)
    if wrapper := getattr(libc, name, None):
        return _checked(wrapper(*arguments))
    if number := _SYSCALLS.get(os.uname().machine, {}).get(name):
        return _checked(libc.syscall(number, *arguments))
    raise OSError(errno.ENOSYS, f"The C library has no {name}")


def _by_os(fd: int, place: bytearray | memoryview, offset: int) -> int:
    return os.preadv(fd, [place], offset, RWF_NOWAIT)


def _by_libc(fd: int, place: bytearray | memoryview, offset: int) -> int:
    if not place:
        return 0
    address = ctypes.addressof(ctypes.c_char.from_buffer(place))
    return _checked(_preadv2()(fd, _VECTOR.pack(address, len(place)), 1, offset, RWF_NOWAIT))


@cache
def _preadv2() -> Callable[..., int]:
    if not hasattr(_libc, "preadv2"):
        raise OSError(errno.ENOSYS, "The C library has no preadv2")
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
