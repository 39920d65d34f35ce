"""Digests of a body, and whether they are what the client claimed.

Here: which digests a body needs, in which thread they are computed, the order in which wrong claims
are told. Not here: where the bytes come from or go (intake, copy).
"""

from __future__ import annotations

import asyncio
import hashlib
import math
from collections.abc import Iterable
from concurrent.futures import Executor, Future
from typing import Self

from objects.ingest.hashed_together import Together
from objects.values.draft import Draft
from objstore_core.base.errors import BadDigest, XAmzContentSHA256Mismatch
from objstore_core.base.hashing import checksums
from objstore_core.base.hashing.checksums import Hasher
from objstore_core.base.hashing.md5 import Md5
from objstore_core.base.io import progress

# A thread's turn costs about as long as hashing 30 KiB: pieces are gathered to this before it.
_GATHERED = 480 << 10
# To this while many bodies are under way: others are being hashed meanwhile.
_CROWDED = 1 << 20
# A lone body's digests have this much work while its segment is created or made durable.
_QUEUED_LOADS = 5
# What is left of a body at its end is hashed on the loop's thread below this.
_QUICK = 16 << 10
# A longer body may outlast its crowd, and alone in a batch its SHA-256 is half as fast.
_LONGEST_SHARED_SHA256 = 128 << 20
# Copying a hash is cheaper than having OpenSSL set up a new one.
_MD5, _SHA256 = hashlib.md5(usedforsecurity=False), hashlib.sha256()


class Hashing:
    """The digests of one body, fed piece by piece, in a `with`.

    The CRCs take microseconds per MiB and run where they are fed. MD5 and the SHAs run in threads,
    a few loads behind: each in its own while few bodies are under way, with more of them all
    in one, but for MD5, which is taken further together with theirs. SHA-256 joins it on
    processors where that is faster.
    """

    __slots__ = (
        "_algorithm",
        "_crc",
        "_gathered",
        "_is_short",
        "_latest",
        "_left",
        "_loop",
        "_md5",
        "_pending",
        "_shas",
        "_size",
        "_threads",
        "_together",
    )  # fmt: skip

    def __init__(
        self, draft: Draft, threads: Executor, together: Together, length: int | None = None
    ) -> None:
        self._is_short = length is not None and length <= _LONGEST_SHARED_SHA256
        self._left = math.inf if length is None else length
        self._latest: dict[Hasher, Future[None]] = {}  # the last load of each digest
        self._algorithm = _algorithm_of(draft)
        self._together = together
        self._md5: Md5 | Hasher | None = None  # chosen when the first load is there
        self._shas: dict[str, Hasher] = {}
        if draft.sha256 is not None:
            self._shas["SHA256"] = checksums.hasher("SHA256")
        self._crc: Hasher | None = None
        if self._algorithm in checksums.CRCS:
            self._crc = checksums.hasher(self._algorithm)
        elif self._algorithm not in self._shas:
            self._shas[self._algorithm] = checksums.hasher(self._algorithm)
        self._threads = threads
        self._loop = asyncio.get_running_loop()
        self._gathered: list[bytes] = []
        self._size = 0
        self._pending: list[asyncio.Future[None]] = []

    def __enter__(self) -> Self:
        self._together.begin()
        self._together.gave_load(id(self))
        return self

    def __exit__(self, *_: object) -> None:
        self._together.end()
        for one in self._pending:
            one.cancel()

    async def feed(self, piece: bytes) -> None:
        """Take a piece in; the next calls may wait until it has been hashed."""
        progress.advance()
        if self._crc is not None:
            self._crc.update(piece)
        self._gathered.append(piece)
        self._size += len(piece)
        self._left -= len(piece)
        if self._left == 0:
            return  # `verify` hands the last load over
        if self._size >= _GATHERED and (self._size >= _CROWDED or not self._together.is_crowded):
            await self._make_room()
            self._hand_over()

    async def drain(self) -> None:
        """Hash all that was fed, so that none of it is kept."""
        if self._gathered:
            await self._make_room()
            self._hand_over()
        await self._catch_up()

    async def verify(self, draft: Draft, trailer: dict[str, str]) -> tuple[str, dict[str, str]]:
        """The ETag and the checksum to keep, once every claim was found true."""
        await self._make_room()
        if self._size >= _QUICK or self._pending or isinstance(self._md5, Md5):
            self._hand_over(is_last=True)
            await self._catch_up()
        else:
            self._md5 = self._md5 or checksums.hasher("MD5")
            _update((self._md5, *self._shas.values()), self._gathered)
        assert self._md5 is not None
        md5 = self._md5.digest()
        if draft.sha256 is not None:
            _check_sha256(draft.sha256, self._digest("SHA256").hex())
        raw = self._crc.digest() if self._crc else self._digest(self._algorithm)
        return _check_rest(draft, trailer, md5, self._algorithm, raw)

    def _digest(self, algorithm: str) -> bytes:
        if algorithm == "SHA256" and isinstance(self._md5, Md5) and self._md5.has_sha256:
            return self._md5.sha256()
        return self._shas[algorithm].digest()

    def _hand_over(self, *, is_last: bool = False) -> None:
        """Give what has gathered to threads."""
        load, self._gathered, self._size = self._gathered, [], 0
        self._together.gave_load(id(self))
        if self._md5 is None:
            shared = self._together.md5(wants_sha256=self._is_short and "SHA256" in self._shas)
            if shared is not None and shared.has_sha256:
                del self._shas["SHA256"]
            self._md5 = shared or checksums.hasher("MD5")
        by_itself = list(self._shas.values())
        if isinstance(self._md5, Md5):
            self._pending.append(self._together.take(self._md5, load, is_last=is_last))
        else:
            by_itself.append(self._md5)
        turns = [by_itself] if self._together.is_crowded else [[one] for one in by_itself]
        for turn in filter(None, turns):
            earlier = [self._latest[one] for one in turn if one in self._latest]
            queued = self._threads.submit(_update, turn, load, earlier)
            self._latest.update(dict.fromkeys(turn, queued))
            self._pending.append(asyncio.wrap_future(queued, loop=self._loop))

    async def _make_room(self) -> None:
        """Wait until another load may be handed over.

        A lone body queues it behind the others, so that its threads never wait for the loop.
        """
        if not self._together.is_alone or isinstance(self._md5, Md5):
            await self._catch_up()
        while len(self._pending) > len(self._latest) * _QUEUED_LOADS:
            await self._pending[0]
            del self._pending[0]

    async def _catch_up(self) -> None:
        if self._pending and isinstance(self._md5, Md5):
            self._together.hurry(self._pending[0])
        while self._pending:
            await self._pending[-1]
            self._pending.pop()


def _update(
    hashers: Iterable[Hasher], load: list[bytes], earlier: Iterable[Future[None]] = ()
) -> None:
    for one in earlier:  # the pool starts work in order, so these are running or done
        one.result()
    for hasher in hashers:
        for piece in load:
            hasher.update(piece)


def verify_small(
    content: bytes, draft: Draft, trailer: dict[str, str]
) -> tuple[str, dict[str, str]]:
    """The same for a body in memory that is too small to be worth a thread."""
    if draft.sha256 is not None:
        sha256 = _SHA256.copy()
        sha256.update(content)
        _check_sha256(draft.sha256, sha256.hexdigest())
    md5 = _MD5.copy()
    md5.update(content)
    algorithm = _algorithm_of(draft)
    raw = checksums.digest(algorithm, content)
    return _check_rest(draft, trailer, md5.digest(), algorithm, raw)


def _algorithm_of(draft: Draft) -> str:
    if draft.checksum is not None:
        return draft.checksum.algorithm
    return draft.algorithm or checksums.DEFAULT


def _check_sha256(claimed: str, found: str) -> None:
    if found != claimed.lower():
        raise XAmzContentSHA256Mismatch(
            ClientComputedContentSHA256=claimed, S3ComputedContentSHA256=found
        )


def _check_rest(
    draft: Draft, trailer: dict[str, str], md5: bytes, algorithm: str, raw: bytes
) -> tuple[str, dict[str, str]]:
    if draft.content_md5 is not None and draft.content_md5 != md5:
        raise BadDigest(
            expected_digest=checksums.encode(draft.content_md5),
            calculated_digest=checksums.encode(md5),
        )
    value = checksums.encode(raw)
    if draft.checksum is not None:
        claimed = draft.checksum.value
        if claimed is None:
            claimed = trailer.get(checksums.HEADER_PREFIX + algorithm.lower(), "")
            checksums.decode(algorithm, claimed)
        if claimed != value:
            raise BadDigest(f"The {algorithm} you specified did not match what we received.")
    return md5.hex(), {"algorithm": algorithm, "type": "FULL_OBJECT", "value": value}
