"""A delete that damage kept from its version outlasts a recovery, and hits no other version."""

import json
from uuid import uuid4

import pytest
from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_features.replication.models import MinioVolume
from objstore_site.recovery import procedure
from tests.support.journals import copy_changes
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


def test_a_merge_repeats_the_deletes_of_a_bucket_that_it_closes(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "hidden", b"1")
    copy.fork(recovered=True)
    miss(source, bucket, "hidden")
    source.do(bucket, "put", "contested", b"22")
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "contested", b"333")

    assert copy.recover(cause=procedure.AUTOMATIC).closed

    assert [size for _, size in copy.versions()] == [3, 2]


def test_a_recovery_takes_no_lock_for_each_delete(source):
    """The server of a restore has a small lock table."""
    bucket = source.bucket("")
    source.do(bucket, "put", "hidden", b"1")
    miss(source, bucket, "hidden")
    held = "SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"

    with transaction.atomic():
        assert statements.one("SELECT repeat_recovered_deletes()") == 1
        assert statements.rows(held) == []


def test_a_rebuild_releases_the_minio_files_of_a_deleted_version(source, copy):
    bucket = source.bucket("")
    MinioVolume.objects.create(id=uuid4(), state="converting", drive_count=1, activity=[])
    source.do(bucket, "put", "model", b"")
    tiering = json.dumps({"tiering": {"source": "bucket/theirs", "source_version": "null"}})
    statements.rows(
        "SELECT mirror_put(jsonb_populate_record(v, %s::jsonb || jsonb_build_object("
        "'id', gen_random_uuid(), 'key', 'theirs')), '[]', NULL) FROM version v",
        tiering,
    )
    miss(source, bucket, "theirs")
    copy_changes()

    source.rebuild()

    assert copy.sql("SELECT path, holder FROM minio_release") == [("bucket/theirs", None)]
