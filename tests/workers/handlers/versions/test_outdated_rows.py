"""Nothing is deleted, allowed or journaled on the word of an older page."""

import pytest
from django.db import InternalError

from buckets import control
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_core.tenants.callers import load_caller
from tests.support.house import House
from tests.support.older_pages import lost_writes
from tests.workers.handlers.versions.test_lifecycle import Bucket, rules
from workers.handlers.versions.lifecycle import lifecycle


@pytest.fixture(scope="module")
def house(module_database):
    house = House()
    yield house
    house.close()


@pytest.fixture
def bucket(house):
    statements.changed("DELETE FROM bucket_document; DELETE FROM job")
    bucket = Bucket(house)
    control.set_versioning(bucket.id, "Enabled")
    bucket.ask("PUT", "key", 1, tags="temporary=yes")
    bucket.age(5)
    return bucket


def assert_expiry_waits(bucket):
    before = list(bucket.versions.all())
    with pytest.raises(NotYet, match="outdated"):
        list(lifecycle("", None, None))
    assert list(bucket.versions.all()) == before
    assert statements.one("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == 1


def test_a_deleted_rule_expires_nothing(bucket):
    control.configure(bucket.id, rules(expiration_days=2))
    with lost_writes("bucket_document"):
        control.delete_document(bucket.id, "lifecycle")

    assert_expiry_waits(bucket)


def test_a_deleted_tag_expires_nothing(bucket):
    control.configure(bucket.id, rules(expiration_days=2, tags={"temporary": "yes"}))
    with lost_writes("version"):
        bucket.ask("DELETE", "key?tagging")

    assert_expiry_waits(bucket)


def test_an_undeleted_version_does_not_expire_as_noncurrent(bucket):
    control.configure(bucket.id, rules(noncurrent_days=2))
    bucket.ask("DELETE", "key")
    bucket.age(5)
    with lost_writes("version"):
        bucket.ask("DELETE", f"key?versionId={bucket.versions.first().id.hex}")

    assert_expiry_waits(bucket)


def test_a_hidden_legal_hold_still_holds(house, bucket):
    with lost_writes("version"):
        bucket.versions.update(lock_hold=True)
    path = f"/{bucket.name}/key?versionId={bucket.versions.get().id.hex}"

    assert house.ask(house.owner, "DELETE", path).status == 500
    with pytest.raises(InternalError, match="outdated"):
        bucket.versions.update(tags={})

    assert bucket.versions.get().tags


def test_a_bucket_is_not_served_without_one_of_its_documents(house, bucket):
    with lost_writes("bucket_document"):
        control.configure(bucket.id, rules(expiration_days=200))

    assert house.ask(house.owner, "GET", f"/{bucket.name}/key").status == 500


@pytest.mark.parametrize(
    "revoke", ["DELETE FROM access_key", "UPDATE access_key SET enabled = false"]
)
def test_a_revoked_key_is_neither_accepted_nor_journaled_again(house, revoke):
    key = statements.one("SELECT id FROM access_key")
    with lost_writes("access_key"):
        statements.changed(f"{revoke} WHERE id = %s", key)

    with pytest.raises(InternalError, match="outdated"):
        load_caller(key)
    with pytest.raises(InternalError, match="outdated"):
        statements.changed("UPDATE access_key SET expires_at = NULL")
    statements.rows("SELECT reset_digests()")


def test_a_version_that_is_undeleted_and_overwritten_at_once_is_not_outdated(bucket):
    bucket.ask("DELETE", "key")
    first = bucket.versions.last()
    bucket.ask("DELETE", f"key?versionId={bucket.versions.first().id.hex}")
    bucket.ask("PUT", "key")
    bucket.versions.filter(id=first.id).update(superseded_at=first.superseded_at)

    assert not statements.one("SELECT versions_are_outdated(%s)", [first.id])


def test_the_deletion_of_a_hidden_document_does_not_succeed(bucket):
    with lost_writes("bucket_document"):
        control.configure(bucket.id, rules(expiration_days=200))

    with pytest.raises(InternalError, match="outdated"):
        control.delete_document(bucket.id, "lifecycle")
