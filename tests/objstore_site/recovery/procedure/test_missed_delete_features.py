"""Missed deletes of locked, archived and replicated versions, under each kind of repair."""

from datetime import UTC, datetime

import pytest

from buckets import control
from objects.services.tiers import control as tiers
from objects.services.tiers import moves
from objects.services.versions.delete import delete
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.access.permissions import INTERNAL
from objstore_features.replication.formats.manifest import Manifest
from objstore_features.replication.receiving.receive import commit
from tests.objstore_site.recovery.procedure.test_merging import change
from tests.support.journals import copy_changes
from tests.support.namespace import acting
from tests.support.older_pages import hidden_version

LOCKS = {
    "compliance": {"lock_mode": "COMPLIANCE", "lock_until": "2100-01-01T00:00:00Z"},
    "governance": {"lock_mode": "GOVERNANCE", "lock_until": "2100-01-01T00:00:00Z"},
    "held": {"lock_hold": True},
    "expired": {"lock_mode": "COMPLIANCE", "lock_until": "2020-01-01T00:00:00Z"},
}


@pytest.fixture(params=["in place", "rebuild", "merge"])
def repair(request, source, copy):
    """A function that repairs the database, and returns a function that queries the result."""
    if request.param == "merge":
        copy.fork(recovered=True)

    def run():
        if request.param == "in place":
            statements.rows("SELECT repeat_missed_deletes(ARRAY(SELECT id FROM missed_delete))")
            return statements.rows
        copy_changes()
        (copy.recover if request.param == "merge" else source.rebuild)()
        return copy.sql

    return run


def miss(source, bucket, key, **options):
    version = statements.one("SELECT id FROM version WHERE key = %s", key)
    with hidden_version(version):
        found = source.do(bucket, "look")
        source.run(delete(bucket.store, *acting(found), key, version.hex, **options))


def test_a_delete_is_forgotten_if_a_lock_would_have_refused_it(source, repair):
    bucket = source.bucket("Enabled")
    control.set_object_lock(source.do(bucket, "look").bucket.id, None)
    for key, lock in LOCKS.items():
        for name in (key, f"{key}, bypass"):
            source.do(bucket, "put", name, b"1")
            change(source, bucket, name, lock)
            miss(source, bucket, name, bypass_governance=name != key)

    query = repair()

    kept = {"compliance", "compliance, bypass", "governance", "held", "held, bypass"}
    assert {key for (key,) in query("SELECT key FROM version")} == kept
    assert query("SELECT FROM missed_delete") == []


def test_only_the_remote_copy_of_the_deleted_version_is_released(source, repair, tmp_path):
    options = {"location": str(tmp_path / "tier")}
    tiers.add("GLACIER", backend="filesystem", options=options, actor="test")
    bucket = source.bucket("Enabled")
    for key in ("deleted", "kept"):
        source.run(bucket.put(key, b"1", storage_class="GLACIER"))
        assert source.run(moves.transition(bucket.store, source.do(bucket, "look", key)))
    miss(source, bucket, "deleted")

    copies = "SELECT c.state, v.key FROM remote_copy c FULL JOIN version v ON v.id = c.version_id"
    assert set(repair()(copies)) == {("live", "kept"), ("released", None)}


def test_a_replicated_delete_removes_only_the_replica_that_it_missed(source, repair):
    bucket = source.bucket("Enabled")
    ids = {key: new_id() for key in ("hidden", "null", "sent again", "local")}

    def send(key, action):
        manifest = Manifest(
            action=action,
            identity=ids[key],
            last_modified=datetime(2020, 1, 1, tzinfo=UTC),
            size=1,
            is_null=key == "null",
            force=True,
        )
        writer = Writer(source.do(bucket, "look"), INTERNAL)
        source.run(commit(bucket.store, writer, key, manifest, Whole(b"x")))

    source.do(bucket, "set_versioning", "Suspended")
    source.do(bucket, "put", "local", b"1")
    source.do(bucket, "set_versioning", "Enabled")
    send("local", "delete")
    for key in ("hidden", "null"):
        send(key, "put")
        with hidden_version(ids[key]):
            send(key, "delete")
    send("sent again", "delete")
    send("sent again", "put")

    assert repair()("SELECT key FROM version ORDER BY key") == [("local",), ("sent again",)]
