"""Search gives the same results by index and by scan, and only what the caller may read."""

import pytest

from buckets import control
from objects.services.listings import search
from tests.support.in_process.objects import all_keys, allow, backdate, put


@pytest.fixture(autouse=True, params=["index", "scan"])
def strategy(request, monkeypatch):
    monkeypatch.setattr(search, "_MIN_FETCH", 1)
    if request.param == "scan":
        monkeypatch.setattr(search, "MAX_CANDIDATES", 0)
        monkeypatch.setattr(search, "MAX_SCANNED_KEYS", 2)


def test_each_filter_finds_current_objects(api, bucket, versioned):
    cat, dog, note = "a/Cat.png", "b/dog.jpg", "cat/100%_'.txt"
    put(api, versioned, cat, "1", content_type="image/png", tagging="pet=cat&age=2")
    backdate(versioned, 2001)
    put(api, versioned, dog, "1", tagging="pet=cat")
    put(api, versioned, dog, "22", content_type="Image/JPEG; q=1", tagging="pet=dog")
    put(api, versioned, note, "333", meta_author="Zoë".encode().decode("latin-1"))
    put(api, versioned, "cat-deleted", tagging="pet=cat")
    api.s3("DELETE", f"/{versioned}/cat-deleted")
    put(api, bucket, note, tagging="pet=cat")
    path = f"buckets/{versioned}/search"

    for query, expected in (
        ({}, [cat, dog, note]),
        ({"name": "cAT"}, [cat]),
        ({"contains": "CAT"}, [cat, note]),
        ({"contains": "%_'"}, [note]),
        ({"min_size": 2}, [dog, note]),
        ({"max_size": 0}, []),
        ({"modified_before": "2001-01-01"}, [cat]),
        ({"modified_after": "2002-01-01", "prefix": "b"}, [dog]),
        ({"content_type": "image/*"}, [cat, dog]),
        ({"content_type": "image/jpeg"}, [dog]),
        ({"tag": "pet=cat"}, [cat]),
        ({"tag": "pet"}, [cat, dog]),
        ({"tag": ["pet=dog", "age"]}, []),
        ({"metadata": "Author=Zoë"}, [note]),
    ):
        assert all_keys(api, path, limit=1, **query) == expected, query
    assert api.get(path, prefix=note).json()["results"][0]["metadata"] == {"author": "Zoë"}


def test_acls_and_owners_decide_per_object(api, other, bucket):
    path = f"buckets/{bucket}/search"
    other.get(path, expect=403)
    control.put_document(control.get(bucket).id, "acl", "public-read-write")
    put(other, bucket, "foreign")
    put(api, bucket, "private")
    put(api, bucket, "public", acl="public-read")

    assert all_keys(api, path, min_size=1, limit=1) == ["private", "public"]
    assert all_keys(other, path, min_size=1, limit=1) == ["foreign", "public"]


def test_conditions_apply_and_tags_need_their_own_permission(api, bucket):
    path = f"buckets/{bucket}/search"
    put(api, bucket, "p/blue", tagging="team=blue")
    put(api, bucket, "p/red", tagging="team=red")
    user = api.new_user(
        allow("ListBucket", Condition={"StringLike": {"s3:prefix": "p/*"}}),
        allow("GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/team": "red"}}),
    )

    user.get(path, expect=403)
    (match,) = user.get(path, prefix="p/").json()["results"]
    assert (match["key"], match["tags"]) == ("p/red", None)
    assert all_keys(user, path, prefix="p/", tag="team=red") == []
