"""The drives are older than the database, as in a file copy of a running store."""

import shutil

import psycopg
import pytest

from objstore_core.base.config import override
from objstore_core.django_helpers import statements
from objstore_site.recovery import comparison
from storage_nodes.formats.pack_format import parse_record, record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.journal.checking.comparison import Comparison
from storage_nodes.journal.rebuild import directories, uncopied
from storage_nodes.journal.rebuild.rebuilding import rebuild
from tests.support.drives import SealedPack, ask, forget, located
from tests.support.journals import copy_changes
from tests.support.older_drives import are_older, copy_drives, cut, reconcile
from tests.support.rebuilding import take_snapshot
from tests.support.sparse import coded_packs, leave, state
from tests.support.work import perform
from workers.handlers.segments.compact import compact
from workers.handlers.segments.encode import encode


@pytest.mark.parametrize("is_trashed", [False, True])
def test_an_encoded_segment_goes_back_to_its_copies(source, is_trashed):
    pack = SealedPack(source.storage, [5000, 70_000])
    paths = copy_drives(source)
    assert not are_older(source, paths)
    for file in list(source.below.glob("*/shards/*/*/*")) if is_trashed else ():
        (file.parents[3] / "trash").mkdir()
        (file.parents[3] / "trash" / ".DS_Store").touch()
        shutil.move(file, file.parents[3] / "trash" / f"{1:013d}-{file.name}")
    perform(encode, pack.id)
    assert are_older(source, paths)

    assert reconcile(source, paths) == []

    assert ask("SELECT layout, epoch, drives FROM segment") == [("replicated", 1, [1, 2, 3])]
    assert ask("SELECT FROM retired_layout WHERE epoch = 1") == []
    assert not are_older(source, paths)
    [file] = paths[1].glob("shards/*/*/*")
    for version, payload in pack.payloads.items():
        _, offset, size = located(version)
        record = file.read_bytes()[HEADER_SIZE + offset :][: record_length(size)]
        assert parse_record(record, pack.id, offset) == payload


def test_compacted_records_go_back_to_where_they_were(source):
    packs = coded_packs(source.storage, 2)
    before = {version: located(version) for pack in packs for version in leave(pack, 2)}
    paths = copy_drives(source)
    with override(jobs={"compact_after_s": 0.0}):
        perform(compact)
    assert {state(place[0]) for place in before.values()} == {"dead"}

    reconcile(source, paths)

    assert {version: located(version) for version in before} == before
    assert {state(place[0]) for place in before.values()} == {"stored"}


def test_a_re_encoded_version_gets_the_extents_of_the_snapshot(source, monkeypatch):
    monkeypatch.setattr(Comparison, "finish", lambda self: None)  # the extent is not journaled
    source.do(source.bucket(""), "put", "key", b"")
    old = SealedPack(source.storage, [5000])
    [(version,)] = ask("UPDATE extent SET version_id = v.id FROM version v RETURNING version_id")
    before = located(version)
    take_snapshot()
    source.forget(source.journal("snap")[0])
    paths = copy_drives(source)
    new = SealedPack(source.storage, [5000], seed=2)
    forget(version)
    ask("UPDATE extent SET version_id = %s RETURNING id", version)
    ask("DELETE FROM segment WHERE id = %s RETURNING id", old.id)

    assert reconcile(source, paths) == [new.id]

    assert (located(version), state(old.id)) == (before, "sealed")


def test_only_the_records_that_every_copy_lacks_are_lost(source):
    pack = SealedPack(source.storage, [5000, 6000, 7000])
    first, second, third = pack.payloads
    paths = copy_drives(source)
    cut(paths, pack, located(second)[1], [1, 2])
    cut(paths, pack, located(third)[1] + 100, [3])

    [lost] = reconcile(source, paths)

    assert [located(one)[0] for one in (first, second, third)] == [pack.id, pack.id, lost]
    repairs = ask("SELECT subject::uuid FROM job WHERE family = 'repair'")
    assert set(repairs) == {(pack.id,), (lost,)}
    assert ask("SELECT id FROM segment WHERE overlaps_loss(lost_ranges, size - 1, 1)") == [(lost,)]
    assert not are_older(source, paths)


def test_a_record_is_not_given_up_while_a_drive_with_a_copy_is_away(source):
    pack = SealedPack(source.storage, [5000, 6000])
    last = list(pack.payloads)[-1]
    paths = copy_drives(source)
    cut(paths, pack, located(last)[1], [1, 2])
    del paths[3]

    assert (reconcile(source, paths), located(last)[0]) == ([], pack.id)


def test_drives_that_lack_the_last_journal_file_are_older(source):
    paths = copy_drives(source)
    source.bucket("")
    copy_changes()

    assert are_older(source, paths)
    assert not are_older(source, {n: paths[n] for n in paths if n not in source.holders()})


@pytest.mark.parametrize(
    ("state", "third", "is_known"),
    [("open", 0, False), ("sealed", 0, False), ("sealed", 0, True), ("sealed", 3, True)],
)
def test_a_pack_without_its_third_copy_does_not_hide_older_drives(source, state, third, is_known):
    pack = SealedPack(source.storage, [5000])
    paths = copy_drives(source)
    files = [next(paths[drive].glob("shards/*/*/*")) for drive in pack.drives]
    ask("UPDATE segment SET drives[3] = %s RETURNING id", third)
    if state == "open":
        ask("UPDATE segment SET state = 'open', owner = 'a', lease_until = now() RETURNING id")
    if is_known:
        ask(
            "INSERT INTO segment_shard (segment_id, epoch, index, drive_id, state)"
            " VALUES (%s, 1, 2, nullif(%s, 0), 'missing') RETURNING id",
            pack.id,
            third,
        )

    for expected in (False, False, True):
        files.pop().unlink()
        assert are_older(source, paths) == expected

    assert reconcile(source, paths) == [pack.id]
    assert not are_older(source, paths)


def test_an_empty_slot_does_not_hide_a_known_loss(source):
    pack = SealedPack(source.storage, [5000], policy="ec-2-2")
    perform(encode, pack.id)
    [(drives,)] = ask("UPDATE segment SET drives[4] = 0 RETURNING drives")

    with psycopg.connect(source.url, autocommit=True) as connection:
        for drive, expected in zip(drives, (False, True), strict=False):
            connection.execute("UPDATE drive SET state = 'gone' WHERE id = %s", [drive])
            assert comparison.has_known_losses(connection) == expected


def test_a_journal_file_that_a_kill_left_unrecorded_is_not_newer_data(source):
    [before] = ask("SELECT number, xid::text, id FROM journal_state")
    source.bucket("")
    opened, _ = directories.open_all([*copy_drives(source).values()])
    ask("UPDATE journal_state SET number = %s, xid = %s::xid8, id = %s RETURNING id", *before)

    with psycopg.connect(source.url) as connection:
        assert not comparison.drives_have_more(connection, opened)
        connection.execute("DELETE FROM change")
        assert comparison.drives_have_more(connection, opened)


@pytest.mark.parametrize("is_held", [True, False])
def test_only_a_held_copy_falls_back_on_what_a_late_write_replaced(source, is_held):
    space = source.bucket("")
    take_snapshot()
    for key in ("small", "large", "deleted", "twice"):
        source.do(space, "put", key, b"1")
    began = statements.one("SELECT clock_timestamp()")
    source.do(space, "put", "twice", b"22")
    for key in ("small", "large", "deleted", "twice", "new"):
        source.do(space, "put", key, bytes(100_000 if key == "large" else 3))
    source.do(space, "delete", "deleted")
    paths = copy_drives(source)  # they get the journal, but none of these bodies

    rebuild(source.target, list(paths.values()), held_since=began if is_held else None)

    with psycopg.connect(source.target) as connection:
        sizes = dict(connection.execute("SELECT key, size FROM version WHERE is_latest"))
    late = {"small": 3, "large": 100_000, "twice": 3, "new": 3}
    assert sizes == ({"small": 1, "large": 1, "twice": 1} if is_held else late)


def test_a_held_copy_revives_no_version_that_a_removed_marker_had_hidden(source):
    space = source.bucket("Enabled")
    take_snapshot()
    source.do(space, "put", "key", b"1")
    source.do(space, "delete", "key")
    began = statements.one("SELECT clock_timestamp()")
    source.do(space, "put", "key", b"22")
    source.do(space, "delete", "key", statements.one("SELECT id FROM version WHERE is_marker").hex)

    rebuild(source.target, list(copy_drives(source).values()), held_since=began)

    with psycopg.connect(source.target) as connection:
        assert connection.execute("SELECT size FROM version WHERE is_latest").fetchall() == [(2,)]


def test_a_record_counts_as_copied_while_any_drive_has_all_of_it(source):
    pack = SealedPack(source.storage, [5000])
    paths = copy_drives(source)
    opened, _ = directories.open_all(list(paths.values()))
    directories.survey(opened)
    copied = uncopied._CopiedData(opened, {pack.id})

    for drive in pack.drives:
        assert copied.has(pack.id, 0, 5000)
        cut(paths, pack, 4096, [drive])
    assert not copied.has(pack.id, 0, 5000)
