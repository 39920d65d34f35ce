"""A rebuild loads tables without indexes, and keeps the list of shards out of memory."""

import gc

import msgspec
import psycopg
import pytest

from storage_nodes.journal.rebuild import directories, server, spool, tables
from storage_nodes.journal.rebuild.directories import FoundShard
from storage_nodes.journal.rebuild.remote import RemoteDirectory
from storage_nodes.journal.rebuild.shards import Reconciler
from tests.support.drives import SealedPack
from tests.support.journals import copy_changes
from tests.support.rebuilding import spill

SCHEMA = """
SELECT indexdef FROM pg_indexes WHERE tablename IN ('version', 'extent') UNION ALL
SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint
 WHERE conrelid IN ('version'::regclass, 'extent'::regclass) ORDER BY 1
"""


def schema(url):
    with psycopg.connect(url) as connection:
        return connection.execute(SCHEMA).fetchall()


def test_indexes_and_constraints_outlive_a_failed_and_a_finished_rebuild(source, monkeypatch):
    before = schema(source.target)
    with monkeypatch.context() as patch:
        patch.setattr(tables, "_tell_stories", lambda connection: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            source.rebuild()
    assert schema(source.target) == before

    monkeypatch.setattr(tables, "_COPY_ROWS", 1)
    source.story(1, "Enabled")
    source.rebuild()
    source.check()
    assert schema(source.target) == before


def test_only_one_segments_shards_are_in_memory(source, monkeypatch):
    packs = {SealedPack(source.storage, [100]).id for _ in range(3)}
    copy_changes()
    settle, held = Reconciler._settle, []

    def counting(self, segment):
        shards = (one for one in gc.get_objects() if type(one) is FoundShard)
        held.append(sum(shard.name.segment in packs for shard in shards))
        return settle(self, segment)

    monkeypatch.setattr(Reconciler, "_settle", counting)
    monkeypatch.setattr(spool, "PAGE_BYTES", 1)
    report = source.rebuild()
    assert (report.shards_verified, report.shards_missing) == (9, 0)
    assert held == [3, 3, 3]


@pytest.mark.parametrize(("pages", "requests"), [(True, 4), (False, 1)])
def test_another_host_sends_its_shards_in_pages_if_it_can(
    source, tmp_path, monkeypatch, pages, requests
):
    packs = sorted(SealedPack(source.storage, [100]).id for _ in range(3))
    [drive], _ = directories.open_all([spill(source.storage, tmp_path / "host")[1]])
    monkeypatch.setattr(spool, "PAGE_BYTES", 1)
    asked = []

    class Host:
        def ask(self, result, operation, _drive, argument):
            asked.append(operation)
            answer = server._run(drive, operation, str(argument) if pages else "")
            return msgspec.json.decode(msgspec.json.encode(answer), type=result)

    remote = RemoteDirectory(Host(), drive.cluster, drive.drive, str(drive.path))
    remote.survey()
    assert sorted(shard.name.segment for shard in remote.shards) == packs
    assert len(asked) == requests
