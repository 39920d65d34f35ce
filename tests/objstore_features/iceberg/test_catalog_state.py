"""The stored catalog, and its merges."""

import gzip
import json
import random
from pathlib import Path

import pytest
from pyiceberg.exceptions import NamespaceAlreadyExistsError

from objects.access.requester import Requester
from objects.values.client import ClientInfo
from objstore_features.iceberg import namespaces, storage, warehouse
from objstore_features.iceberg.spec.history import now_ms
from objstore_features.iceberg.state import MAX_RESERVATIONS, MAX_RESERVATIONS_OF_NAME, Entry, State

GOLDEN = Path(__file__).parents[2] / "golden" / "iceberg-catalog-1.json"


def test_version_1_is_read_and_written_unchanged():
    state = State.loads(gzip.compress(GOLDEN.read_bytes()))

    assert state.namespaces == {("sales",): {"owner": "finance"}}
    assert [name[1] for name in state.relations] == ["big", "orders", "orders_conflict_2000"]
    assert json.loads(gzip.decompress(state.dumps())) == json.loads(GOLDEN.read_text())


def test_version_1_1_is_read_and_written_unchanged():
    text = GOLDEN.with_name("iceberg-catalog-1.1.json").read_bytes()
    state = State.loads(gzip.compress(text))

    assert (list(state.relations), state.staged[0].is_staged) == ([("sales", "orders")], True)
    assert json.loads(gzip.decompress(state.dumps())) == json.loads(text)
    assert state.changed("w", now_ms(), [], []).staged == []  # it has expired


def test_abandoned_reservations_never_fill_the_catalog_and_merge_like_entries():
    def stage(state, writer, *names):
        added = [Entry("table", ("n", name), owner="uuid") for name in names]
        return state.changed(writer, now_ms(), [], added)

    state = stage(State(), "a", "slow")
    for _ in range(50):
        state = stage(state, "a", "retried")
    assert (len(state.reservations()), state.entries) == (1 + MAX_RESERVATIONS_OF_NAME, [])
    assert len(stage(state, "a", *map(str, range(2000))).reservations()) == MAX_RESERVATIONS

    merged = stage(state, "b", "new").merged(state.changed("a", 0, state.reservations(), []))
    assert [one.name for one in merged.reservations()] == [("n", "new")]


@pytest.mark.parametrize("seed", range(20))
def test_merges_keep_exactly_what_no_history_has_replaced(seed):
    chance, sides, live = random.Random(seed), dict.fromkeys("abc", State()), set()
    for step in range(60):
        writer, other = chance.sample("abc", 2)
        name = ("n", chance.choice("xyz"))
        removed = [one for one in sides[writer].entries if one.name == name][:1]
        added = [Entry("table", name, metadata=str(step))] if chance.random() < 0.8 else []
        sides[writer] = sides[writer].changed(writer, chance.randrange(99), removed, added)
        live = live - {one.metadata for one in removed} | {one.metadata for one in added}
        if chance.random() < 0.3:
            sides[writer] = sides[writer].merged(sides[other])

    a, b, c = sides.values()
    assert a.merged(b).merged(c).relations == c.merged(b.merged(a)).merged(a).relations
    assert sorted(one.metadata for one in a.merged(b).merged(c).relations.values()) == sorted(live)


def test_a_change_that_began_before_a_database_restart_does_not_fork(catalog, monkeypatch):
    async def after_a_restart(store, found, read, *arguments, save=storage.save, **options):
        monkeypatch.setattr(storage, "save", save)
        monkeypatch.setattr(storage, "_OBJECTS", storage._OBJECTS.replace("YYYY", '"9999"'))
        monkeypatch.setattr(warehouse, "_turns", {})  # as in another gateway
        who = Requester(found.caller.key_id, ClientInfo())
        await namespaces.create(store, who, found.bucket.name, ("hr",), {"by": "the other"})
        await save(store, found, read, *arguments, **options)

    monkeypatch.setattr(storage, "save", after_a_restart)

    with pytest.raises(NamespaceAlreadyExistsError):
        catalog.create_namespace("hr")
    assert catalog.list_namespaces() == [("hr",), ("sales",)]
