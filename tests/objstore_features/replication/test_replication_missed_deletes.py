"""A delete that damage made miss ends, on every side, as it would have without the damage."""

import pytest

from objstore_core.django_helpers import statements
from objstore_features.replication.models import Link
from tests.support.in_process.replicating import DELETES, link, run, versions
from tests.support.older_pages import hidden_version


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


def repeat_deletes():
    return statements.one("SELECT repeat_missed_deletes(ARRAY(SELECT id FROM missed_delete))")


def replicated(api, bucket):
    assert api.s3("PUT", f"/{bucket}/key", b"data").status == 200
    run(bucket)
    return versions(bucket).get().id


@pytest.mark.parametrize(("rule", "replicas"), [(DELETES, 0), ({}, 1)])
def test_a_delete_that_the_source_missed_follows_the_rule(api, versioned, target, rule, replicas):
    link(api, versioned, (target, rule))
    original = replicated(api, versioned)
    with hidden_version(original):
        assert api.s3("DELETE", f"/{versioned}/key?versionId={original.hex}").status == 204

    assert repeat_deletes() == 1
    run(versioned)

    assert (versions(versioned).count(), versions(target).count()) == (0, replicas)


def test_a_delete_that_a_destination_missed_is_repeated_and_not_passed_on(api, versioned, target):
    archive = api.new_bucket("Enabled")
    link(api, versioned, (target, DELETES | {"priority": 1}), (archive, {"priority": 2}))
    link(api, target, (archive, DELETES))
    original = replicated(api, versioned)
    assert api.s3("DELETE", f"/{versioned}/key?versionId={original.hex}").status == 204
    with hidden_version(versions(target).get().id):
        run(versioned)

    repeat_deletes()
    run(versioned, target)

    assert (versions(target).count(), versions(archive).count()) == (0, 1)
