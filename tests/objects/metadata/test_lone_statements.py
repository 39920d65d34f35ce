"""The statements for a single row do what those for batches do."""

import asyncio
import json
import random

import pytest

from objects.metadata import commits
from objects.values.draft import Conditions
from objstore_core.base import request_context
from objstore_core.base.db.pools import Lanes
from objstore_core.base.io import load
from objstore_core.base.observability import metrics
from tests.support.namespace import namespace

OF_BUCKET = "bucket_id = (SELECT id FROM bucket WHERE name = %s)"
UNIQUE = "'{id,bucket_id,rank,last_modified,superseded_at,extents,source_id}'::text[]"
EFFECTS = [
    f"""SELECT to_jsonb(v) - {UNIQUE}, superseded_at IS NULL, ARRAY(
            SELECT ARRAY[position, record_size, skip, length] FROM extent WHERE version_id = v.id)
        FROM version v WHERE {OF_BUCKET} ORDER BY key, rank""",
    f"SELECT kind, key, body - {UNIQUE}, context FROM change WHERE {OF_BUCKET} ORDER BY id",
    f"SELECT bytes, objects, versions FROM usage_delta WHERE {OF_BUCKET} ORDER BY at",
]


@pytest.fixture
def statements(monkeypatch):
    sent, call = [], Lanes.call

    def recorded(lanes, role, statement, parameters):
        sent.append(statement)
        return call(lanes, role, statement, parameters)

    monkeypatch.setattr(Lanes, "call", recorded)
    return sent


async def effects_of_writes():
    chance, seen = random.Random(1), []
    async with namespace() as space:
        for versioning in ("", "Enabled", "Suspended"):
            if versioning:
                await space.set_versioning(versioning)
            for step in range(16):
                key = chance.choice("ab")
                with request_context.acting_as(request_context.RequestContext(f"step {step}")):
                    if chance.random() < 0.4:
                        seen.append((await space.delete(key)).is_marker)
                    else:
                        await space.put(key, bytes(chance.randint(1, 2)), tags={"n": str(step)})
                seen.append(await space.get(key))
            seen += [await space.sql(one, space.bucket) for one in EFFECTS]
        assert not await space.sql(
            "SELECT 1 FROM extent WHERE NOT EXISTS (SELECT FROM version WHERE id = version_id)"
        )
    return seen


async def test_lone_commits_leave_what_batches_do(module_database, monkeypatch, statements):
    alone = await effects_of_writes()
    assert commits._COMMIT not in statements

    monkeypatch.setattr(commits, "_lone_call", lambda row: None)

    assert await effects_of_writes() == alone


async def test_a_condition_goes_straight_to_the_general_statement(space, statements):
    await space.put("a", b"x", Conditions(if_none_match="*"))
    assert [one for one in statements if b"commit" in one] == [commits._COMMIT]


@pytest.mark.parametrize(
    "change",
    [
        "size = size", "acl = 'private'", "owner_id = id", "lock_hold = true", "tiering = '{}'",
        "lock_mode = 'GOVERNANCE', lock_until = now()", "replication = 'FAILED'",
        "encryption = '{}'", "hold_changed_at = now()", "parts = '[[1, 1, null]]'",
    ],
)  # fmt: skip
async def test_a_lone_look_up_finds_what_a_batch_does(versioned, change):
    space = versioned
    await space.put("plain", b"x", metadata={"a": '"'})
    await space.put("empty", b"")
    await space.delete("marker")
    await space.sql(f"UPDATE version SET {change} WHERE size > 0 AND {OF_BUCKET}", space.bucket)

    async def found(call, *parameters):
        return await space.sql(f"SELECT * FROM {call}", *parameters)

    for credential in (space.access_key, "unknown", None):
        for key in ("plain", "empty", "marker", "absent"):
            asked = json.dumps([{"a": credential, "b": space.bucket, "k": [key]}])
            alone = await found("find_one(%s, %s, %s)", credential, space.bucket, key)
            assert alone == await found("find_current(%s)", asked)


async def test_a_lone_request_with_many_keys_still_batches_them(space, monkeypatch):
    keys = [str(number) for number in range(20)]
    await asyncio.gather(*(space.put(key, b"x") for key in keys))
    monkeypatch.setattr(load, "is_alone", True)
    before = metrics.commit_batches.value()

    await asyncio.gather(*map(space.delete, keys))

    assert metrics.commit_batches.value() - before <= 2
    assert await asyncio.gather(*map(space.get, keys)) == [None] * 20
