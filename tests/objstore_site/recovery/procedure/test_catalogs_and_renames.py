"""Iceberg catalogs and renames in a rebuild and in a merge of two histories."""

from objects.services.tiers import control, moves
from objects.services.versions.rename import rename
from objstore_features.iceberg import storage
from objstore_features.iceberg.state import Entry
from tests.support.journals import copy_changes
from tests.support.namespace import acting


async def add_namespace(space, name):
    """Returns the names of all namespaces."""
    found = await space.look(wants_version=False)
    stored = await storage.load(space.store, found.bucket)
    state = stored.state.changed(stored.writer, 0, [], [Entry("namespace", (name,))])
    await storage.save(space.store, found, stored, state, has_grown=True)
    # Reading it caches it, for stores that have other drives.
    return {name for (name,) in (await storage.load(space.store, found.bucket)).state.namespaces}


def restart(monkeypatch):
    monkeypatch.setattr(storage, "_OBJECTS", storage._OBJECTS.replace("YYYY", '"9999"'))


def test_a_rebuilt_catalog_takes_changes(source, copy, monkeypatch):
    bucket = source.bucket("")
    source.run(add_namespace(bucket, "before"))
    copy_changes()
    source.rebuild()
    source.check()
    restart(monkeypatch)

    with copy.in_copy(bucket) as own:
        assert source.run(add_namespace(own, "after")) == {"before", "after"}


def test_a_merged_catalog_has_the_changes_of_both_histories(source, copy, monkeypatch):
    bucket = source.bucket("")
    source.run(add_namespace(bucket, "before"))
    copy.fork()
    source.run(add_namespace(bucket, "there"))
    restart(monkeypatch)
    with copy.in_copy(bucket) as own:
        source.run(add_namespace(own, "here"))

    copy.recover()

    with copy.in_copy(bucket) as own:
        assert source.run(add_namespace(own, "after")) == {"before", "there", "here", "after"}


def test_both_histories_rename_an_archived_object_with_one_token(source, copy, tmp_path):
    def rename_to(space, key):
        who = acting(source.do(space, "look", "a"))
        source.run(rename(space.store, *who, "a", key, client_token="once"))

    options = {"location": str(tmp_path / "tier")}
    control.add("GLACIER", backend="filesystem", options=options, actor="test")
    bucket = source.bucket("")
    source.run(bucket.put("a", b"1", storage_class="GLACIER"))
    source.run(moves.transition(bucket.store, source.do(bucket, "look", "a")))
    copy.fork()
    rename_to(bucket, "there")
    with copy.in_copy(bucket) as own:
        rename_to(own, "here")

    copy.recover()

    assert copy.versions() == [("here", 1), ("there", 1)]
    assert copy.sql("SELECT state, jsonb_array_length(shared_by) FROM remote_copy") == [("live", 2)]
