"""A pack was encoded while the drives were copied, and a drive with a coded shard is missing."""

import errno
import os

import psycopg
import pytest

from objstore_core.base.io import files as durable_files
from objstore_site.recovery import comparison
from storage_nodes.formats.pack_format import parse_record, record_length, scan
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.node.identity import IDENTITY
from tests.support.drives import SealedPack, ask, located
from tests.support.older_drives import are_older, copy_drives, cut, reconcile
from tests.support.work import perform
from workers.handlers.integrity.repair import repair
from workers.handlers.segments.encode import encode


def encode_during_copy(source, pack, paths):
    """One coded shard is copied, and returns the drive that has the only other one, now absent."""
    perform(encode, pack.id)
    [(epoch, drives)] = ask("SELECT epoch, drives FROM segment WHERE id = %s", pack.id)
    absent = next(one for one in drives if one not in pack.drives)
    for drive in (absent, next(one for one in drives if one != absent)):
        name = ShardName(pack.id, epoch, drives.index(drive))
        file = paths[drive] / name.path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(source.storage.everything[drive].shards[name])
    return {absent: paths.pop(absent)}


def shard_files(source):
    return set(source.below.glob("*/shards/*/*/*"))


def layout(pack):
    return ask("SELECT layout FROM segment WHERE id = %s", pack.id)[0][0]


@pytest.fixture
def pack(source):
    return SealedPack(source.storage, [5001, 70_000, 300], policy="ec-2-2")


@pytest.fixture
def short(source, pack):
    """The drives that are present and the absent one. No copy has the last record."""
    paths = copy_drives(source)
    cut(paths, pack, located(list(pack.payloads)[-1])[1], pack.drives)
    return paths, encode_during_copy(source, pack, paths)


def test_copies_that_have_every_record_are_used(source, pack):
    paths = copy_drives(source)
    cut(paths, pack, located(list(pack.payloads)[-1])[1], pack.drives[:1])
    encode_during_copy(source, pack, paths)
    before = shard_files(source)

    assert reconcile(source, paths) == []

    assert layout(pack) == "replicated"
    assert {located(one)[0] for one in pack.payloads} == {pack.id}
    assert shard_files(source) == before


def test_short_copies_give_their_records_and_the_rest_returns_with_the_drive(source, pack, short):
    *early, last = pack.payloads
    (paths, absent), before, place = short, shard_files(source), located(last)

    assert are_older(source, paths)
    assert reconcile(source, paths) == reconcile(source, paths) == [pack.id]
    assert not are_older(source, paths)

    assert (layout(pack), located(last)) == ("coded", place)
    [file] = shard_files(source) - before
    content, new = file.read_bytes()[HEADER_SIZE:], located(early[0])[0]
    assert [one.version_id for one in scan(content, new)] == early
    for version in early:
        _, offset, size = located(version)
        record = content[offset : offset + record_length(size)]
        assert parse_record(record, new, offset) == pack.payloads[version]
    assert reconcile(source, paths | absent) == []


def test_the_new_pack_is_repaired(source, pack, short):
    before = shard_files(source)
    reconcile(source, short[0])
    [file], new = shard_files(source) - before, located(next(iter(pack.payloads)))[0]
    [(drives,)] = ask("SELECT drives FROM segment WHERE id = %s", new)
    source.storage.everything[drives[0]].shards[ShardName(new, 1, 0)] = bytearray(file.read_bytes())

    perform(repair, new)

    [(drives,)] = ask("SELECT drives FROM segment WHERE id = %s", new)
    copies = [source.storage.file(drive, new, 1, at) for at, drive in enumerate(drives)]
    assert [one[HEADER_SIZE:] for one in copies] == [file.read_bytes()[HEADER_SIZE:]] * 3
    assert not ask("SELECT FROM segment_shard WHERE segment_id = %s", new)


def test_a_record_that_is_damaged_in_every_copy_waits_for_the_drive(source, pack):
    paths, first = copy_drives(source), next(iter(pack.payloads))
    for file in shard_files(source):
        content = bytearray(file.read_bytes())
        content[HEADER_SIZE + located(first)[1] + 100] ^= 1
        file.write_bytes(content)
    encode_during_copy(source, pack, paths)

    assert reconcile(source, paths) == [pack.id]

    assert [located(one)[0] == pack.id for one in pack.payloads] == [True, False, False]


def test_nothing_moves_while_the_drives_are_full(source, pack, short, monkeypatch):
    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(durable_files, "_draft", full)

    assert reconcile(source, short[0]) == [pack.id]

    assert layout(pack) == "coded"
    assert {located(one)[0] for one in pack.payloads} == {pack.id}
    with psycopg.connect(source.url) as connection:
        assert comparison.has_known_losses(connection)  # so the command tries again


def test_the_new_pack_stays_in_its_group_and_belongs_to_the_drives_owner(source, pack, short):
    paths, before = short[0], shard_files(source)
    target = max(paths)
    ask("UPDATE drive SET group_name = 'fast' WHERE id <> %s RETURNING id", target)
    owner = os.geteuid() or 1234
    os.chown(paths[target] / IDENTITY, owner, -1)
    folders = set(paths[target].glob("shards/**/*"))

    reconcile(source, paths)

    [file] = shard_files(source) - before
    assert file.is_relative_to(paths[target])
    assert {one.stat().st_uid for one in set(paths[target].glob("shards/**/*")) - folders} == {
        owner
    }


def test_copies_in_the_trash_are_not_used_while_drives_may_return(source, pack):
    paths = copy_drives(source)
    for file in shard_files(source):
        (file.parents[3] / "trash").mkdir(exist_ok=True)
        file.rename(file.parents[3] / "trash" / f"{10**12}-{file.name}")
    encode_during_copy(source, pack, paths)

    assert reconcile(source, paths) == [pack.id]

    assert layout(pack) == "coded"


def test_absent_drives_alone_are_a_reason_to_recover_only_for_an_operator(source, pack):
    paths = copy_drives(source)
    perform(encode, pack.id)
    [(epoch, drives)] = ask("SELECT epoch, drives FROM segment WHERE id = %s", pack.id)
    kept = next((one for one in drives if one in pack.drives), drives[0])
    name = ShardName(pack.id, epoch, drives.index(kept))
    (paths[kept] / name.path).parent.mkdir(parents=True, exist_ok=True)
    (paths[kept] / name.path).write_bytes(source.storage.everything[kept].shards[name])
    ask("UPDATE drive SET node_id = (SELECT id FROM node LIMIT 1), path = id RETURNING id")
    present = {one: path for one, path in paths.items() if one == kept or one not in drives}

    assert not are_older(source, present)
    with psycopg.connect(source.url, autocommit=True) as connection:
        for count, expected in ((2, False), (3, True)):
            gone = [one for one in drives if one != kept][:count]
            connection.execute("UPDATE drive SET state = 'gone' WHERE id = ANY (%s)", [gone])
            assert comparison.has_known_losses(connection) == expected
