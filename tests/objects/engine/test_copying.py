"""Copies: shared extents, cut ranges, and bytes written anew where they must be."""

from __future__ import annotations

import hashlib

import hypothesis.strategies as st
import pytest
from hypothesis import given

from objects.engine import copying as copy
from objects.engine.amending import amend
from objects.metadata.extents import ExtentRow, cut
from objects.services.multipart_uploads import multipart
from objects.values.draft import UNCONDITIONAL, Draft, Written
from objstore_core.base.errors import InvalidRequest, NoSuchKey, NoSuchVersion, SlowDown
from objstore_core.base.hashing import checksums
from objstore_core.base.names import new_id
from objstore_core.base.ranges import ByteRange
from tests.support.namespace import Namespace, acting
from tests.support.uploads import Listed, begin, copy_part


async def copied(space: Namespace, source: str, target: str, **draft: object) -> Written:
    return await copy.copy(
        space.store,
        await space.look(source),
        await space.look(wants_version=False),
        target,
        Draft(**draft),  # type: ignore[arg-type]
    )


async def segments_of(space: Namespace, key: str) -> list[object]:
    version = (await space.look(key)).version
    assert version is not None
    return [(one.segment_id, one.offset, one.skip, one.length) for one in version.locations]


async def test_a_copy_shares_the_source_s_bytes(space: Namespace) -> None:
    await space.put("a", b"hello")

    written = await copied(space, "a", "b")

    assert await space.get("b") == b"hello"
    assert await segments_of(space, "a") == await segments_of(space, "b")
    assert written.etag == hashlib.md5(b"hello").hexdigest()


async def test_a_copy_outlives_its_source(space: Namespace) -> None:
    await space.put("a", b"hello")
    await copied(space, "a", "b")

    await space.delete("a")

    assert await space.get("b") == b"hello"


async def test_a_copy_onto_itself_keeps_the_bytes(space: Namespace) -> None:
    await space.put("a", b"hello")

    await copied(space, "a", "a", metadata={"new": "1"})

    assert await space.get("a") == b"hello"
    version = (await space.look("a")).version
    assert version is not None
    assert version.metadata == {"new": "1"}


async def test_an_empty_object_is_copied(space: Namespace) -> None:
    await space.put("a", b"")

    await copied(space, "a", "b")

    assert await space.get("b") == b""


async def test_another_policy_means_writing_anew(space: Namespace) -> None:
    await space.put("a", b"hello")
    await space.sql("UPDATE bucket SET storage_policy = 'rep-3' WHERE name = %s", space.bucket)

    await copied(space, "a", "b")

    assert await space.get("b") == b"hello"
    assert await segments_of(space, "a") != await segments_of(space, "b")


async def test_copies_of_copies_do_not_pile_up_extents(small_parts: Namespace) -> None:
    """Twice the object, as an upload of two copied parts, over and over."""
    space = small_parts
    await space.put("0", b"ab")
    for turn in range(6):
        source, target = await space.look(str(turn)), await space.look(wants_version=False)
        upload = await begin(space, str(turn + 1))
        parts = [
            await copy_part(space, source, target, upload.key, upload.id, number, None)
            for number in (1, 2)
        ]
        await upload.complete(*(Listed(at, one.etag) for at, one in enumerate(parts, 1)))

    assert await space.get("6") == b"ab" * 64
    assert len(await segments_of(space, "6")) < 64


async def test_another_checksum_is_computed(space: Namespace) -> None:
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)

    written = await copy.copy(
        space.store, source, target, "b", Draft(), checksum_algorithm="SHA256"
    )

    assert written.checksums is not None
    assert written.checksums["value"] == checksums.encode(hashlib.sha256(b"hello").digest())


async def test_a_source_deleted_meanwhile_is_copied_while_its_bytes_are_there(
    space: Namespace,
) -> None:
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)
    await space.delete("a")

    await copy.copy(space.store, source, target, "b", Draft())

    assert await space.get("b") == b"hello"


async def test_bytes_on_their_way_to_the_trash_are_not_shared(space: Namespace) -> None:
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)
    await space.delete("a")
    assert source.version is not None
    segment = source.version.locations[0].segment_id
    await space.sql(
        "UPDATE segment SET state = 'dead', owner = NULL, lease_until = NULL WHERE id = %s", segment
    )

    with pytest.raises(Exception, match="reduce your request rate"):
        await copy.copy(space.store, source, target, "b", Draft())
    assert await space.get("b") is None


async def test_a_deleted_source_is_not_shared_from_a_layout_written_since(space: Namespace) -> None:
    """Nothing named its bytes when that layout was written: they need not be in it."""
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)
    await space.delete("a")
    assert source.version is not None
    segment = source.version.locations[0].segment_id
    await space.sql("UPDATE segment SET epoch = epoch + 1 WHERE id = %s", segment)

    with pytest.raises(SlowDown):
        await copy.copy(space.store, source, target, "b", Draft())
    assert await space.get("b") is None


async def test_a_source_that_is_there_is_shared_from_its_new_layout(space: Namespace) -> None:
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)
    assert source.version is not None
    segment = source.version.locations[0].segment_id
    await space.sql("UPDATE segment SET epoch = epoch + 1 WHERE id = %s", segment)

    await copy.copy(space.store, source, target, "b", Draft())

    assert [one[0] for one in await segments_of(space, "b")] == [segment]


async def test_a_range_becomes_a_part(space: Namespace) -> None:
    await space.put("a", bytes(range(100)))
    found = await space.look(wants_version=False)
    created = await multipart.create(
        space.store,
        *acting(found),
        "b",
        Draft(),
        checksum_algorithm="CRC32",
        checksum_type="COMPOSITE",
    )
    upload = created.upload_id

    written = await copy_part(
        space, await space.look("a"), found, "b", upload, 1, ByteRange(10, 20)
    )
    await multipart.complete(
        space.store,
        *acting(found),
        "b",
        upload,
        [Listed(1, written.etag)],
        conditions=UNCONDITIONAL,
    )

    assert await space.get("b") == bytes(range(10, 20))
    assert written.etag == hashlib.md5(bytes(range(10, 20))).hexdigest()
    value = checksums.encode(checksums.digest("CRC32", bytes(range(10, 20))))
    assert written.checksums == {"algorithm": "CRC32", "type": "FULL_OBJECT", "value": value}


async def test_tags_change_without_a_new_version(versioned: Namespace) -> None:
    written = await versioned.put("a", b"x", tags={"old": "1"})

    await amend(versioned.store, await versioned.look("a"), "a", {"tags": {"new": "2"}})

    version = (await versioned.look("a")).version
    assert version is not None
    assert (version.tags, version.wire_id) == ({"new": "2"}, written.version_id)
    assert version.last_modified == written.last_modified


async def test_tags_go_to_the_version_that_was_asked_for(versioned: Namespace) -> None:
    old = await versioned.put("a", b"1")
    await versioned.put("a", b"2")

    found = await versioned.look("a", old.version_id)
    await amend(versioned.store, found, "a", {"tags": {"k": "v"}})

    for version_id, tags in ((old.version_id, {"k": "v"}), (None, {})):
        version = (await versioned.look("a", version_id)).version
        assert version is not None
        assert version.tags == tags


async def test_tags_stay_with_the_version_they_were_meant_for(versioned: Namespace) -> None:
    old = await versioned.put("a", b"1")
    found = await versioned.look("a")
    await versioned.put("a", b"2")

    await amend(versioned.store, found, "a", {"tags": {"k": "v"}})

    for version_id, tags in ((old.version_id, {"k": "v"}), (None, {})):
        version = (await versioned.look("a", version_id)).version
        assert version is not None
        assert version.tags == tags


async def test_tags_of_what_is_gone_are_refused(space: Namespace, versioned: Namespace) -> None:
    await space.put("a", b"1")
    written = await versioned.put("a", b"1")
    found = [
        (space, await space.look("a"), NoSuchKey),
        (versioned, await versioned.look("a"), NoSuchKey),
        (versioned, await versioned.look("a", written.version_id), NoSuchVersion),
    ]
    await space.delete("a")
    await versioned.delete("a", written.version_id)

    for one, version, error in found:
        with pytest.raises(error):
            await amend(one.store, version, "a", {"tags": {"k": "v"}})


@given(
    lengths=st.lists(st.integers(1, 20), min_size=1, max_size=5),
    packed=st.booleans(),
    bounds=st.tuples(st.integers(0, 100), st.integers(0, 100)),
)
def test_cut_extents_hold_exactly_the_range(
    lengths: list[int], packed: bool, bounds: tuple[int, int]
) -> None:
    start, stop = sorted(bound % (sum(lengths) + 1) for bound in bounds)
    space = bytearray()
    rows: list[ExtentRow] = []
    whole = b""
    segment = new_id()
    for number, length in enumerate(lengths):
        offset = len(space)
        record = bytes([255, 255]) + bytes([number]) * length
        space += record
        whole += record[2:]
        rows.append(
            (segment, offset, len(record), 2, length)
            if packed
            else (segment, offset + 2, None, 0, length)
        )

    kept = cut(rows, start, stop)

    found = b"".join(
        bytes(space[offset + skip : offset + skip + length]) for _, offset, _, skip, length in kept
    )
    assert found == whole[start:stop]


async def test_what_is_larger_than_a_copy_may_be_is_refused(space: Namespace) -> None:
    await space.put("a", b"hello")
    source, target = await space.look("a"), await space.look(wants_version=False)
    assert source.version is not None
    source.version.size = copy.MAX_COPY_BYTES + 1

    with pytest.raises(InvalidRequest, match="larger than the maximum"):
        await copy.copy(space.store, source, target, "b", Draft())

    assert (await space.look("b")).version is None
