"""A delete that damage kept from its version outlasts a recovery, and hits no other version."""

import pytest

from objstore_core.django_helpers import statements
from tests.support.older_pages import lost_writes, silently


def miss(source, bucket, *key_and_version):
    with lost_writes("version"):
        silently("DELETE FROM version")
        source.do(bucket, "delete", *key_and_version)


@pytest.mark.parametrize("versioning", ["", "Enabled"])
def test_a_merge_repeats_the_deletes_of_both_histories(source, copy, versioning):
    bucket = source.bucket(versioning)
    for key in ("here", "there", "kept"):
        source.do(bucket, "put", key, b"1")
    named = {
        key: [key, version.hex] if versioning else [key]
        for key, version in statements.rows("SELECT key, id FROM version")
    }
    copy.fork(recovered=True)
    miss(source, bucket, *named["there"])
    with copy.in_copy(bucket) as own:
        miss(source, own, *named["here"])

    copy.recover()

    assert copy.versions() == [("kept", 1)]
    assert copy.column("SELECT sum(objects) FROM usage_delta") == [-2]


def test_a_merge_spares_what_the_other_history_wrote(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "replaced", b"1")
    copy.fork(recovered=True)
    with copy.in_copy(bucket) as own:
        for key in ("new", "replaced"):
            source.do(own, "put", key, b"22")
    statements.rows("SELECT setval('version_seq', 1::bigint << 50)")
    for key in ("new", "replaced"):
        miss(source, bucket, key)

    copy.recover()

    assert copy.versions() == [("new", 2), ("replaced", 2)]
    assert copy.sql("SELECT FROM missed_delete") == []


def test_a_restore_takes_back_only_the_deletes_after_its_target(source, copy):
    bucket = source.bucket("")
    for key in ("before", "after"):
        source.do(bucket, "put", key, b"1")
    miss(source, bucket, "before")
    copy.fork()
    miss(source, bucket, "after")

    copy.restore()

    assert copy.versions() == [("after", 1)]
