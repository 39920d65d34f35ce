"""An ext4 volume on a model of a hard disk. It needs root, /dev/fuse and loop devices.

A child process speaks the kernel's FUSE protocol (linux/fuse.h) for a single file, which backs a
loop device. It serves one request at a time, and has neither a queue nor a cache.
"""

from __future__ import annotations

import ctypes
import errno
import multiprocessing
import os
import stat
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from objstore_core.base.io import linux

SIZE_BYTES = 16 << 30
BYTES_PER_S = 180e6
# A real disk sorts the writes in its cache, so they seek less far.
READ_SEEK_S, WRITE_SEEK_S, FLUSH_S = 0.008, 0.002, 0.008
# So much of the time between two requests is the model's own overhead.
_OVERHEAD_S = 0.001

_GETATTR, _OPEN, _READ, _WRITE, _STATFS, _FSYNC, _INIT = 3, 14, 15, 16, 17, 20, 26
_UNANSWERED = (2, 36, 42)  # FORGET, INTERRUPT and BATCH_FORGET
_BIG_WRITES, _MAX_PAGES, _DIRECT_IO = 1 << 5, 1 << 22, 1
_REQUEST, _REPLY = struct.Struct("<IIQ24x"), struct.Struct("<IiQ")
_TRANSFER = struct.Struct("<8xQI20x")
_MAX_TRANSFER_BYTES = 1 << 20
_FIXED_REPLIES = {
    _INIT: struct.pack(
        "<4I4xI4xH34x", 7, 28, 0, _BIG_WRITES | _MAX_PAGES, _MAX_TRANSFER_BYTES, 256
    ),
    _GETATTR: struct.pack("<Q8xQQ44xII20x", 3600, 1, SIZE_BYTES, stat.S_IFREG | 0o600, 1),
    _OPEN: struct.pack("<8xI4x", _DIRECT_IO),
    _STATFS: bytes(80),
}


class Mechanics(ctypes.Structure):
    """The disk's state and counters, in memory that both processes share."""

    _fields_ = [
        *((name, ctypes.c_int64) for name in ("seeks", "flushes", "moved_bytes", "position")),
        *((name, ctypes.c_bool) for name in ("has_unflushed", "is_instant")),
    ]

    def transfer(self, offset: int, length: int, *, is_write: bool) -> float:
        """Count a read or a write, and return its seconds. A short gap passes under the head."""
        seek_s = WRITE_SEEK_S if is_write else READ_SEEK_S
        delay_s: float = (offset - self.position) / BYTES_PER_S
        if not 0 <= delay_s < seek_s:
            delay_s = seek_s
            self.seeks += 1
        self.position: int = offset + length
        self.moved_bytes += length
        self.has_unflushed: bool = is_write or self.has_unflushed
        return delay_s + length / BYTES_PER_S

    def flush(self) -> float:
        """Count a flush, and return its seconds."""
        self.flushes += 1
        had_unflushed, self.has_unflushed = self.has_unflushed, False
        return FLUSH_S if had_unflushed else 0.0


class ModelDisk:
    """Mounted at `path` until `cleanup` closes. Its content is in memory."""

    def __init__(self, path: Path, cleanup: ExitStack) -> None:
        processes = multiprocessing.get_context("fork")
        self.path, file = path, path.with_suffix(".disk")
        self.mechanics: Mechanics = processes.RawValue(Mechanics)
        path.mkdir()
        file.touch()
        with open("/dev/fuse", "r+b", buffering=0) as fuse:
            options = f"fd={fuse.fileno()},rootmode={stat.S_IFREG:o},user_id=0,group_id=0"
            libc = ctypes.CDLL(None, use_errno=True)
            if libc.mount(b"disk-model", bytes(file), b"fuse", 0, options.encode()):
                raise OSError(ctypes.get_errno(), "The model cannot be mounted")
            server = processes.Process(target=_serve, args=(fuse.fileno(), self.mechanics))
            server.start()
        cleanup.callback(server.kill)
        cleanup.callback(_run, "umount", "--lazy", file)
        with self.instant():
            self._device = _run("losetup", "--direct-io=on", "--show", "--find", file)
            cleanup.callback(_run, "losetup", "-d", self._device)
            Path("/sys/block", Path(self._device).name, "queue/read_ahead_kb").write_text("128")
            _run("mkfs.ext4", "-q", "-E", "nodiscard,lazy_journal_init=1", self._device)
            self._mount()
        cleanup.callback(_run, "umount", "--lazy", path)

    @contextmanager
    def instant(self) -> Iterator[None]:
        """Skip the delays, for work that is not measured."""
        self.mechanics.is_instant = True
        try:
            yield
        finally:
            self.mechanics.is_instant = False

    def drop_caches(self) -> None:
        """Mount the volume again. Nothing may be using it."""
        _run("umount", self.path)
        self._mount()

    def counts(self) -> tuple[int, int, int]:
        """Seeks, flushes and bytes so far."""
        return self.mechanics.seeks, self.mechanics.flushes, self.mechanics.moved_bytes

    def _mount(self) -> None:
        _run("mount", "-o", "noinit_itable", self._device, self.path)


def _run(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


def _serve(fuse: int, disk: Mechanics) -> None:
    os.setsid()  # after Ctrl-C, it must still serve the unmounting
    with suppress(PermissionError):
        os.nice(-15)
    content, done_at = linux.memory_file("disk model"), 0.0
    os.ftruncate(content, SIZE_BYTES)
    buffer = memoryview(bytearray(2 * _MAX_TRANSFER_BYTES))
    with suppress(OSError):  # it was unmounted
        while os.readv(fuse, [buffer]):
            done_at = max(done_at, time.monotonic() - _OVERHEAD_S)
            length, operation, number = _REQUEST.unpack_from(buffer)
            if operation in _UNANSWERED:
                continue
            reply, took_s = _answer(operation, buffer[_REQUEST.size : length], content, disk)
            if not disk.is_instant:
                done_at += took_s
                time.sleep(max(0, done_at - time.monotonic()))
            status, reply = (-errno.ENOSYS, b"") if reply is None else (0, reply)
            os.writev(fuse, [_REPLY.pack(_REPLY.size + len(reply), status, number), reply])


def _answer(
    operation: int, body: memoryview, content: int, disk: Mechanics
) -> tuple[bytes | None, float]:
    if operation == _FSYNC:
        return b"", disk.flush()
    if operation not in (_READ, _WRITE):
        return _FIXED_REPLIES.get(operation), 0.0
    offset, length = _TRANSFER.unpack_from(body)
    took_s = disk.transfer(offset, length, is_write=operation == _WRITE)
    if operation == _READ:
        return os.pread(content, length, offset), took_s
    return struct.pack("<I4x", os.pwrite(content, body[_TRANSFER.size :], offset)), took_s
