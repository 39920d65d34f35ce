"""A put's `change` row repeats nothing, and the feed still gives all its fields."""

import json

import pytest

from storage_nodes.journal import changes
from storage_nodes.journal.format import Place
from tests.support.commits import row

OMITTED = {"bucket_id", "key", "acl", "owner_id"}
PUTS = """
SELECT (to_jsonb(c) || jsonb_build_object('bucket', bucket_id))::text
  FROM change c WHERE kind = 'put' AND bucket_id = %s ORDER BY key
"""


@pytest.mark.parametrize("acl", [None, "public-read"])
async def test_only_repeated_and_null_fields_are_left_out(space, acl):
    await space.put("a", b"alone")
    found = await space.look(wants_version=False)
    batch = [row(found, key) for key in "bc"]
    batch[1].body["acl"] = acl
    await space.store.commits._send(batch)

    entries = [json.loads(text) for (text,) in await space.sql(PUTS, found.bucket.id)]

    stored = [OMITTED & entry["body"].keys() for entry in entries]
    assert stored == [set(), set(), {"acl"} if acl else set()]
    body = changes.parse(Place(0, 0), entries[2]).body
    assert (body["bucket_id"], body["key"]) == (str(found.bucket.id), "c")
    assert (body["acl"], body["owner_id"]) == (acl, None)
