"""MD5 of many bodies at once, for a fraction of what they cost one after the other.

Here: the state of one body's MD5, taking up to eight a step further together, how the code for that
comes into the process. Not here: that code (`md5_kernel`), which bodies wait for each other
(`objects.ingest.hashed_together`).
"""

from __future__ import annotations

import ctypes
import hashlib
import importlib.util
import math
import mmap
import os
import struct
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.config import environment

LANES = 8
_BLOCK = 64
_START = (0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476)
# RFC 1321, 3.4; then what turns all bits of a word round, and half its width.
_SINES = [int(abs(math.sin(step + 1)) * 2**32) for step in range(64)]
_TABLE = (ctypes.c_uint32 * 66)(*_SINES, 0xFFFFFFFF, 16)
_DIGEST = hashlib.sha256().digest_size  # before the code
# What the compiler may take.
_PATIENCE_S = 20.0


class Unusable(Exception):
    """There is no code for this processor, or it may not run here."""


class Md5:
    """The MD5 of one body so far."""

    __slots__ = ("_rest", "_size", "words")

    def __init__(self) -> None:
        self.words: tuple[int, ...] = _START
        self._rest = b""  # of the last block
        self._size = 0

    def blocks(self, pieces: Sequence[bytes], *, is_last: bool) -> bytes:
        """What comes next of the body. It begins with a block; what follows the last whole one is
        kept, too.
        """
        self._size += sum(map(len, pieces))
        ending = []
        if is_last:  # RFC 1321, 3.1 and 3.2
            gap = (_BLOCK - 9 - self._size) % _BLOCK
            ending = [b"\x80", bytes(gap), struct.pack("<Q", self._size * 8 % 2**64)]
        joined = b"".join([self._rest, *pieces, *ending])
        whole = len(joined) // _BLOCK * _BLOCK
        self._rest = joined[whole:]
        return joined

    def digest(self) -> bytes:
        """Of a body whose last blocks have been taken in."""
        return struct.pack("<4I", *self.words)


# A body's MD5, its next pieces, and whether they are its last.
Load = tuple[Md5, Sequence[bytes], bool]


class Kernel:
    """The code, in this process. Any thread may call it; the interpreter's lock is let go of."""

    def __init__(self, code: bytes) -> None:
        """`Unusable` where memory may not be made executable."""
        self._memory, start = _executable(code)
        self._call = ctypes.CFUNCTYPE(
            None, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_uint64, ctypes.c_void_p
        )(start)

    def advance(self, loads: Sequence[Load]) -> None:
        """Take up to eight different MD5s over their next pieces."""
        contents = [md5.blocks(pieces, is_last=is_last) for md5, pieces, is_last in loads]
        at = [_address(content) for content in contents]
        left = [len(content) // _BLOCK for content in contents]
        state = (ctypes.c_uint32 * (4 * LANES))()
        for lane, (md5, _, _) in enumerate(loads):
            state[lane::LANES] = list(md5.words)
        streams = (ctypes.c_void_p * LANES)()
        while busy := [lane for lane, blocks in enumerate(left) if blocks]:
            # A lane without blocks follows a busy one: what it computes is not looked at.
            streams[:] = [at[busy[0]]] * LANES
            for lane in busy:
                streams[lane] = at[lane]
            blocks = min(left[lane] for lane in busy)
            self._call(state, streams, blocks, _TABLE)
            for lane in busy:
                at[lane] += blocks * _BLOCK
                left[lane] -= blocks
                if not left[lane]:
                    loads[lane][0].words = tuple(state[lane::LANES])

    def check(self) -> None:
        """`Unusable` unless it agrees with hashlib, for bodies of all kinds of lengths."""
        bodies = [bytes(range(256)) * 2 + bytes(size) for size in (0, 1, 55, 56, 63, 64, 999, 5000)]
        found = [Md5() for _ in bodies]
        self.advance([(md5, [body[:300]], False) for md5, body in zip(found, bodies, strict=True)])
        self.advance([(md5, [body[300:]], True) for md5, body in zip(found, bodies, strict=True)])
        for md5, body in zip(found, bodies, strict=True):
            if md5.digest() != hashlib.md5(body, usedforsecurity=False).digest():
                raise Unusable("the compiled code failed its self-test")


def kernel() -> Kernel:
    """The code for this processor, made by another process in a third of a second.

    `Unusable`, with the reason, where that cannot be.
    """
    if importlib.util.find_spec("llvmlite") is None:
        raise Unusable("the optional extra fast-md5 (llvmlite) is not installed")
    try:
        compiled = subprocess.run(
            [sys.executable, "-m", "objstore_core.base.hashing.md5_kernel"],
            # In a checkout, the working directory is how it finds our packages.
            cwd=Path(__file__).parents[3],
            env=environment({"PYTHONSAFEPATH": ""}),
            capture_output=True,
            timeout=_PATIENCE_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as why:
        raise Unusable(f"the compiler did not run: {why}") from why
    if compiled.returncode:
        complaint = compiled.stderr.decode(errors="replace").strip()
        raise Unusable(
            complaint.rpartition("\n")[2] or f"the compiler exited with code {compiled.returncode}"
        )
    # Some site's customization may write to every process's output: that must not be run.
    digest, code = compiled.stdout[:_DIGEST], compiled.stdout[_DIGEST:]
    if not code or hashlib.sha256(code).digest() != digest:
        raise Unusable("the compiler's output is invalid")
    return Kernel(code)


def _address(content: bytes) -> int:
    return ctypes.cast(ctypes.c_char_p(content), ctypes.c_void_p).value or 0


def _executable(code: bytes) -> tuple[mmap.mmap, int]:
    """Memory that holds it, and where that is. Never writable and executable at once."""
    memory = mmap.mmap(-1, len(code), flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.write(code)
    start = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    protect = ctypes.CDLL(None, use_errno=True).mprotect
    if protect(ctypes.c_void_p(start), ctypes.c_size_t(len(code)), mmap.PROT_READ | mmap.PROT_EXEC):
        raise Unusable(f"memory may not be made executable: {os.strerror(ctypes.get_errno())}")
    return memory, start
