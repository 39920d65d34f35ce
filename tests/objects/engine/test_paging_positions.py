"""Recorded positions of deleted versions: exact while they last, and replaced by the id's time."""

from objects.engine import paging
from objects.engine import writing as write
from objstore_core.base.names import made_at, new_id


async def versions_after(space, marker):
    bucket = (await space.look()).bucket
    page = await paging.versions_of(space.store, bucket, "", None, "a", marker, 10)
    return [row[1] for row in page.entries]


async def test_the_position_follows_commit_order_not_id_order(versioned, monkeypatch):
    monkeypatch.setattr(write, "new_id", [new_id() for _ in range(3)].pop)
    oldest, middle, _ = [(await versioned.put("a", b"x")).version_id for _ in range(3)]
    await versioned.delete("a", middle)

    assert await versions_after(versioned, middle) == [oldest]


async def test_an_expired_position_is_removed_and_the_id_takes_over(versioned):
    await versioned.sql("DELETE FROM listing_position")
    ids = [(await versioned.put("a", b"x")).version_id for _ in range(4)]
    await versioned.delete("a", ids[1])
    await versioned.sql("UPDATE listing_position SET removed_at = now() - interval '8 days'")
    await versioned.delete("a", ids[3])

    assert await versioned.sql("SELECT count(*) FROM listing_position") == [(1,)]
    assert await versions_after(versioned, ids[1]) == [ids[0]]


async def test_an_unknown_upload_is_placed_by_its_id(space):
    upload = new_id()

    [(position,)] = await space.sql("SELECT upload_position(%s, 'a', %s)", new_id(), upload)

    assert position == made_at(upload).replace(microsecond=0)
