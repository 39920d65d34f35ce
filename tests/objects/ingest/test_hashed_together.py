"""Digests of bodies that arrive at the same time: the right ones, and nobody waits in vain."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import os
import random
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from objects.ingest.digests import Hashing
from objects.ingest.hashed_together import Together
from objects.values.draft import Draft
from objstore_core.base.errors import BadDigest, XAmzContentSHA256Mismatch
from objstore_core.base.hashing.md5 import Unusable, native_kernel
from objstore_core.base.observability import metrics
from tests.support.nodes import eventually

LOAD = 1 << 20
CROWD = 4


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(2) as threads:
        yield threads


@pytest.fixture
async def together(threads: ThreadPoolExecutor) -> AsyncIterator[Together]:
    """It has seen a crowd, and its kernel is there."""
    together = Together(threads, native_kernel())

    async def is_made() -> bool:
        return together.md5() is not None

    crowd(together)
    await eventually(is_made, True)
    for _ in range(CROWD):
        together.end()
    yield together
    together.close()


def crowd(together: Together) -> None:
    """As if bodies of other clients were being hashed."""
    for body in range(CROWD):
        together.begin()
        together.gave_load(body)


async def etag(together: Together, threads: ThreadPoolExecutor, body: bytes) -> str:
    draft = Draft(sha256=hashlib.sha256(body).hexdigest())
    with Hashing(draft, threads, together) as hashing:
        for at in range(0, len(body), LOAD // 4):
            await hashing.feed(body[at : at + LOAD // 4])
        return (await hashing.verify(draft, {}))[0]


def bodies(count: int) -> list[bytes]:
    return [os.urandom(LOAD + 1000 * number) for number in range(count)]


async def test_bodies_of_a_crowd_go_together_and_get_their_own_etags(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    batches, loads = metrics.md5_batches.value(), metrics.md5_loads.value()
    found = bodies(20)

    etags = await asyncio.gather(*(etag(together, threads, body) for body in found))

    assert etags == [hashlib.md5(body).hexdigest() for body in found]
    batches, loads = metrics.md5_batches.value() - batches, metrics.md5_loads.value() - loads
    assert loads > 20
    assert batches < loads / 2


async def test_a_body_alone_is_hashed_by_itself(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    batches = metrics.md5_batches.value()
    (body,) = bodies(1)

    assert await etag(together, threads, body) == hashlib.md5(body).hexdigest()
    assert metrics.md5_batches.value() == batches


async def test_a_body_goes_on_while_others_of_its_crowd_do_not(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    crowd(together)
    stalled = [Hashing(Draft(), threads, together) for _ in range(4)]
    for one in stalled:
        one.__enter__()
        await one.feed(bytes(LOAD))
    (body,) = bodies(1)

    async with asyncio.timeout(10):
        assert await etag(together, threads, body) == hashlib.md5(body).hexdigest()


async def test_a_body_that_goes_away_is_forgotten(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    loads = metrics.md5_loads.value()
    crowd(together)
    with Hashing(Draft(), threads, together) as gone:
        await gone.feed(bytes(LOAD))
    (body,) = bodies(1)

    assert await etag(together, threads, body) == hashlib.md5(body).hexdigest()
    assert metrics.md5_loads.value() - loads == 2  # those of the body that stayed
    together.end()
    assert not together.is_crowded  # nobody is left but three of the others


async def test_a_wrong_claim_is_told_to_its_own_client_alone(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    crowd(together)
    loads = metrics.md5_loads.value()

    async def wrong() -> None:
        with Hashing(Draft(), threads, together) as hashing:
            await hashing.feed(bytes(LOAD))
            await hashing.verify(Draft(content_md5=bytes(16)), {})

    others = bodies(6)
    refused, *etags = await asyncio.gather(
        wrong(), *(etag(together, threads, body) for body in others), return_exceptions=True
    )

    assert isinstance(refused, BadDigest)
    assert etags == [hashlib.md5(body).hexdigest() for body in others]
    assert metrics.md5_loads.value() - loads == 2 * 7  # all of them went together


async def test_stalled_uploads_are_no_crowd(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    for _ in range(CROWD):
        together.begin()
    batches = metrics.md5_batches.value()
    (body,) = bodies(1)

    assert await etag(together, threads, body) == hashlib.md5(body).hexdigest()
    assert metrics.md5_batches.value() == batches


async def test_bodies_that_get_no_thread_fail_and_later_ones_do_not(
    together: Together, threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def hashed() -> None:
        md5 = together.md5()
        assert md5 is not None
        done = together.take(md5, [bytes(64)], is_last=True)
        together.hurry(done)
        await done

    def none(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    crowd(together)
    with monkeypatch.context() as patched:
        patched.setattr(threads, "submit", none)
        with pytest.raises(RuntimeError, match="new thread"):
            await hashed()

    async with asyncio.timeout(10):
        await hashed()


async def test_without_a_kernel_every_body_is_hashed_by_itself(
    threads: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def none() -> None:
        raise Unusable("memory may not be made executable")

    caplog.set_level("INFO")
    monkeypatch.setattr("objects.ingest.hashed_together.kernel", none)
    together = Together(threads)
    found = bodies(6)

    for _ in range(2):
        etags = await asyncio.gather(*(etag(together, threads, body) for body in found))
        assert etags == [hashlib.md5(body).hexdigest() for body in found]

    assert [record.getMessage() for record in caplog.records] == ["Multi-buffer MD5 is unavailable"]


async def test_each_body_of_a_large_crowd_is_held_to_its_own_sha256(
    together: Together, threads: ThreadPoolExecutor
) -> None:
    async def checksum(body: bytes, signed: bytes) -> bytes:
        draft = Draft(sha256=hashlib.sha256(signed).hexdigest(), algorithm="SHA256")
        with Hashing(draft, threads, together, len(body)) as hashing:
            await asyncio.sleep(0)
            await hashing.feed(body)
            return base64.b64decode((await hashing.verify(draft, {}))[1]["value"])

    found = bodies(11)
    refused, *digests = await asyncio.gather(
        checksum(found[0], found[1]), *map(checksum, found, found), return_exceptions=True
    )

    assert isinstance(refused, XAmzContentSHA256Mismatch)
    assert digests == [hashlib.sha256(body).digest() for body in found]


async def test_without_the_extension_a_crowd_compiles_a_kernel(threads):
    together = Together(threads)
    crowd(together)

    async def is_made():
        return together.md5() is not None

    assert not await is_made()
    await eventually(is_made, True)


@pytest.mark.parametrize("seed", range(4))
async def test_digests_stay_right_while_other_bodies_come_and_go(seed):
    chance = random.Random(seed)

    async def upload(size, delay_s):
        body, at = chance.randbytes(size), 0
        draft = Draft(sha256=hashlib.sha256(body).hexdigest(), algorithm="SHA1")
        await asyncio.sleep(delay_s)
        with Hashing(draft, threads, together, size if seed % 2 else None) as hashing:
            while piece := body[at : (at := at + chance.randint(1, LOAD // 2))]:
                await hashing.feed(piece)
            found, checksum = await hashing.verify(draft, {})
        assert found == hashlib.md5(body).hexdigest()
        assert base64.b64decode(checksum["value"]) == hashlib.sha1(body).digest()

    with ThreadPoolExecutor(1 + 2 * seed) as threads:
        together = Together(threads, native_kernel(), cores=2)
        await asyncio.gather(upload(6 * LOAD + 1, 0), upload(LOAD, 0.005), upload(LOAD, 0.01))
        together.close()
