import json

from storage_nodes.journal import continuations
from storage_nodes.journal.format import Entry, Place


def change(kind, version, **body):
    return {"kind": kind, "at": "now", "key": "key", "body": {"id": version, **body}}


def entries(*payloads):
    return [Entry(at, at, one.encode()) for at, one in enumerate(payloads, start=1)]


def test_a_later_change_follows_a_displaced_version_without_its_acl():
    public = {"acl": ["everyone"], "lock_hold": True}
    changes = [
        change("put", "a"),
        change("amend", "a", set=public),
        change("amend", "b", set=public),
    ]
    original = entries(*map(json.dumps, changes))
    continued = entries(continuations.displaced(change("put", "a"), "other"))

    found = [
        json.loads(one.payload) for one in continuations.combined(original, continued, Place(0, 0))
    ]

    assert [(one["key"], one["body"].get("set")) for one in found] == [
        ("other", None),
        ("other", {"lock_hold": True}),
        ("key", public),
    ]
