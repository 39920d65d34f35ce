"""MD5 of many bodies at once, for a fraction of what they cost one after the other.

On processors with AVX-512 but no SHA instructions, the same pass can compute their SHA-256.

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
from array import array
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from objstore_core.base import native
from objstore_core.base.config import environment

LANES = 8
_BLOCK = 64
_START = (0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476)
# RFC 1321, 3.4; then what turns all bits of a word round, and half its width.
_SINES = [int(abs(math.sin(step + 1)) * 2**32) for step in range(64)]
# FIPS 180-4, 4.2.2 and 5.3.3.
_PRIMES = [number for number in range(2, 312) if all(number % by for by in range(2, number))]
_CUBE_ROOTS = [int(math.cbrt(prime) % 1 * 2**32) for prime in _PRIMES]
_SHA256_START = tuple(int(math.sqrt(prime) % 1 * 2**32) for prime in _PRIMES[:8])
SHA256_CONSTANTS_AT = 66
_TABLE = (ctypes.c_uint32 * 131)(*_SINES, 0xFFFFFFFF, 16, *_CUBE_ROOTS, 0x00FF00FF)
_CONSTANTS = array("I", _SINES + _CUBE_ROOTS).tobytes()
# A lane without blocks reads the table again and again, and its result is ignored.
_IDLE_RUN = (ctypes.addressof(_TABLE), 0, 0)
_DIGEST = hashlib.sha256().digest_size  # before the code
# Part of that digest. After an upgrade in place, a running process starts the new compiler, and
# must refuse code that is called differently.
CONVENTION = b"runs"
# What the compiler may take.
_PATIENCE_S = 90.0


class Unusable(Exception):
    """There is no code for this processor, or it may not run here."""


# Whole blocks within a piece: the piece, their start and their end.
_Run = tuple[bytes, int, int]
_Words = tuple[int, ...]


class Md5:
    """The MD5 of one body so far. `words` are its four, followed by SHA-256's eight if wanted."""

    __slots__ = ("_rest", "_size", "has_sha256", "words")

    def __init__(self, *, with_sha256: bool = False) -> None:
        self.has_sha256 = with_sha256
        self.words: _Words = _START + _SHA256_START if with_sha256 else _START
        self._rest = b""  # of the last block
        self._size = 0

    def runs(self, pieces: Sequence[bytes]) -> list[_Run]:
        """The blocks that these pieces complete. Only a block that spans pieces is copied."""
        runs = []
        for piece in pieces:
            self._size += len(piece)
            start = -len(self._rest) % _BLOCK
            if start:
                self._rest += piece[:start]
                if len(self._rest) < _BLOCK:
                    continue
                runs.append((self._rest, 0, _BLOCK))
            end = len(piece) - (len(piece) - start) % _BLOCK
            if start < end:
                runs.append((bytes(piece), start, end))
            self._rest = bytes(piece[end:])
        return runs

    def ending(self, length_format: str) -> list[_Run]:
        """The padded last blocks (RFC 1321, 3.1 and 3.2). SHA-256's length is big-endian."""
        gap = bytes((_BLOCK - 9 - self._size) % _BLOCK)
        blocks = self._rest + b"\x80" + gap + struct.pack(length_format, self._size * 8 % 2**64)
        return [(blocks, 0, len(blocks))]

    def digest(self) -> bytes:
        """Of a body whose last blocks have been taken in."""
        return struct.pack("<4I", *self.words[:4])

    def sha256(self) -> bytes:
        """The SHA-256 of such a body."""
        return struct.pack(">8I", *self.words[4:])


# A body's MD5, its next pieces, and whether they are its last.
Load = tuple[Md5, Sequence[bytes], bool]


class Kernel:
    """The code, in this process. Any thread may call it; the interpreter's lock is let go of."""

    # Whether a single lane costs no more than `hashlib` does.
    is_fast_alone = False

    def __init__(self, code: bytes, with_sha256: bytes = b"") -> None:
        """`Unusable` where memory may not be made executable."""
        self.has_sha256 = bool(with_sha256)
        self._memory, start = _executable(code + with_sha256)
        function = ctypes.CFUNCTYPE(
            None, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_uint64, ctypes.c_void_p
        )
        # By the number of words in a lane's state.
        self._functions = {4: function(start)}
        if with_sha256:
            self._functions[12] = function(start + len(code))

    def advance(self, loads: Sequence[Load]) -> None:
        """Take up to eight different MD5s over their next pieces."""
        states = self._compress([(md5.words, md5.runs(pieces)) for md5, pieces, _ in loads])
        for (md5, _, is_last), words in zip(loads, states, strict=True):
            md5.words = words
            if is_last:
                endings = ("<Q", ">Q") if md5.has_sha256 else ("<Q",)
                final = self._compress([(words, md5.ending(one)) for one in endings])
                md5.words = final[0][:4] + final[-1][4:]

    def _compress(self, lanes: Sequence[tuple[_Words, list[_Run]]]) -> list[_Words]:
        """Each lane's state after its runs."""
        results = [words for words, _ in lanes]
        function = self._functions[max(map(len, results), default=4)]
        state = (ctypes.c_uint32 * (12 * LANES))()
        table, firsts, lengths = array("Q", _IDLE_RUN), [0] * LANES, []
        for lane, (words, runs) in enumerate(lanes):
            state[lane : len(words) * LANES : LANES] = list(words)
            firsts[lane] = len(table) * table.itemsize
            for piece, start, end in runs:
                address = _address(piece)
                table.extend((address + start, address + end, _BLOCK))
            table.extend(_IDLE_RUN)
            lengths.append((sum(end - start for _, start, end in runs) // _BLOCK, lane))
        streams = (ctypes.c_void_p * LANES)(*[table.buffer_info()[0] + at for at in firsts])
        done = 0
        for blocks, lane in sorted(lengths):
            if blocks > done:
                function(state, streams, blocks - done, _TABLE)
                done = blocks
            results[lane] = tuple(state[lane : len(results[lane]) * LANES : LANES])
        return results

    def check(self) -> None:
        """`Unusable` unless it agrees with hashlib, for bodies of all kinds of lengths."""
        bodies = [bytes(range(256)) * 2 + bytes(size) for size in (0, 1, 55, 56, 63, 64, 999, 5000)]
        found = [Md5(with_sha256=self.has_sha256) for _ in bodies]
        self.advance([(md5, [body[:300]], False) for md5, body in zip(found, bodies, strict=True)])
        self.advance([(md5, [body[300:]], True) for md5, body in zip(found, bodies, strict=True)])
        for md5, body in zip(found, bodies, strict=True):
            if md5.digest() != hashlib.md5(body, usedforsecurity=False).digest() or (
                md5.has_sha256 and md5.sha256() != hashlib.sha256(body).digest()
            ):
                raise Unusable("the compiled code failed its self-test")


class NativeKernel(Kernel):
    """The same work done by the C extension, which needs no compiler at run time."""

    def __init__(self, extension: native.Extension, vectors: int | None = None) -> None:
        self._extension = extension
        self._vectors = extension.VECTORS if vectors is None else vectors
        self.has_sha256 = self._vectors >= native.AVX2 and not extension.HAS_SHA_INSTRUCTIONS
        self.is_fast_alone = self._vectors == native.AVX512

    def _compress(self, lanes: Sequence[tuple[_Words, list[_Run]]]) -> list[_Words]:
        given = tuple((array("I", words).tobytes(), tuple(runs)) for words, runs in lanes)
        states = self._extension.compress_lanes(given, _CONSTANTS, self._vectors)
        return [tuple(array("I", state)) for state in states]


@cache
def native_kernel() -> Kernel | None:
    """The C extension's kernel, if it is installed and passes its self-test."""
    if native.extension is None:
        return None
    found = NativeKernel(native.extension)
    try:
        found.check()
    except Unusable:
        return None
    return found


def kernel() -> Kernel:
    """The code for this processor, made by another process in two seconds of CPU at most.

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
    if not code or hashlib.sha256(CONVENTION + code).digest() != digest:
        raise Unusable("the compiler's output is invalid")
    end = 4 + int.from_bytes(code[:4])
    return Kernel(code[4:end], code[end:])


def _address(content: bytes) -> int:
    return int.from_bytes(ctypes.c_char_p(content), sys.byteorder)


def _executable(code: bytes) -> tuple[mmap.mmap, int]:
    """Memory that holds it, and where that is. Never writable and executable at once."""
    memory = mmap.mmap(-1, len(code), flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.write(code)
    start = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    protect = ctypes.CDLL(None, use_errno=True).mprotect
    if protect(ctypes.c_void_p(start), ctypes.c_size_t(len(code)), mmap.PROT_READ | mmap.PROT_EXEC):
        raise Unusable(f"memory may not be made executable: {os.strerror(ctypes.get_errno())}")
    return memory, start
