"""What a rebuild makes of the shards on drives: the rows say what is there, nothing is removed."""

from __future__ import annotations

from pathlib import Path
from uuid import UUID

import psycopg
import pytest

from objstore_core.base.config import override
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild.rebuilding import rebuild
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.models import Compression
from tests.support.drives import CLUSTER, SealedPack
from tests.support.journals import copy_changes
from tests.support.packed import packed
from tests.support.rebuilding import spill, take_snapshot
from tests.support.rebuilt import Source
from tests.support.work import perform
from workers.handlers.segments.compress import compress
from workers.handlers.segments.encode import encode


@pytest.fixture
def pack(source: Source) -> SealedPack:
    """Three copies on drives 1, 2 and 3, known to the journal."""
    made = SealedPack(source.storage, [5000, 70_000])
    copy_changes()
    return made


def row(source: Source, segment: UUID) -> tuple[str, str, int, list[int], int]:
    """Layout, state, epoch, drives and size as rebuilt."""
    with psycopg.connect(source.target) as opened:
        found = opened.execute(
            "SELECT layout, state, epoch, drives, size FROM segment WHERE id = %s", (segment,)
        ).fetchone()
    assert found is not None
    return found


def missing(source: Source) -> list[tuple[int, int | None]]:
    """Index and drive of every shard noted as missing."""
    with psycopg.connect(source.target) as opened:
        return opened.execute(
            "SELECT index, drive_id FROM segment_shard WHERE state = 'missing' ORDER BY index"
        ).fetchall()


def owed(source: Source, family: str) -> list[str]:
    with psycopg.connect(source.target) as opened:
        found = opened.execute("SELECT subject FROM job WHERE family = %s", (family,)).fetchall()
    return [subject for (subject,) in found]


def drop(source: Source, segment: UUID, *drives: int) -> None:
    """These drives have nothing of the segment."""
    for drive in drives:
        held = source.storage.everything[drive].shards
        for name in [n for n in held if isinstance(n, ShardName) and n.segment == segment]:
            del held[name]


def files(below: Path) -> dict[str, bytes]:
    return {
        str(path.relative_to(below)): path.read_bytes()
        for path in sorted(below.rglob("*"))
        if path.is_file() and path.name != "lock"
    }


def test_shards_that_are_where_the_journal_says_are_left_alone(
    source: Source, pack: SealedPack
) -> None:
    report = source.rebuild()

    assert row(source, pack.id)[3] == [1, 2, 3]
    assert (report.shards_verified, report.shards_missing, report.quarantined) == (3, 0, [])
    assert owed(source, "encode") == [str(pack.id)]


def test_a_missing_shard_is_noted_and_its_repair_owed(source: Source, pack: SealedPack) -> None:
    drop(source, pack.id, 2)

    report = source.rebuild()

    assert missing(source) == [(1, 2)]
    assert owed(source, "repair") == [str(pack.id)]
    assert report.segments_lost == []


def test_a_damaged_header_is_a_missing_shard(source: Source, pack: SealedPack) -> None:
    source.storage.file(3, pack.id, 1, 2)[100] ^= 1

    report = source.rebuild()

    assert missing(source) == [(2, 3)]
    assert len(report.shards_damaged) == 1


def test_a_shard_found_on_another_drive_counts_there(source: Source, pack: SealedPack) -> None:
    name = ShardName(pack.id, 1, 0)
    source.storage.everything[9].shards[name] = source.storage.everything[1].shards.pop(name)

    report = source.rebuild()

    assert row(source, pack.id)[3] == [9, 2, 3]
    assert (report.shards_moved, missing(source)) == (1, [])


def test_a_shard_in_the_trash_that_is_needed_comes_back(source: Source, pack: SealedPack) -> None:
    name = ShardName(pack.id, 1, 0)
    store = source.storage.everything[1]
    held = store.shards.pop(name)
    store.trashed[name] = (statements.rows("SELECT now()")[0][0], held)

    report = source.rebuild()

    assert (report.shards_restored, missing(source)) == (1, [])
    assert (source.below / "0" / "drive-1" / name.path).read_bytes() == bytes(held)


def test_the_layout_of_the_lost_seconds_is_taken_when_the_older_one_is_gone(
    source: Source, pack: SealedPack
) -> None:
    perform(encode, pack.id)
    coded = statements.rows("SELECT epoch, drives, size FROM segment WHERE id = %(i)s", i=pack.id)[
        0
    ]
    for drive in (1, 2, 3):
        for index in range(3):
            source.storage.everything[drive].shards.pop(ShardName(pack.id, 1, index), None)

    report = source.rebuild()

    assert row(source, pack.id) == ("coded", "stored", *coded)
    assert len(report.layouts_adopted) == 1
    assert missing(source) == []


def test_an_encoding_that_never_took_over_is_not_taken(source: Source, pack: SealedPack) -> None:
    perform(encode, pack.id)

    source.rebuild()

    assert row(source, pack.id)[:4] == ("replicated", "sealed", 1, [1, 2, 3])


def test_a_segment_without_enough_shards_is_told_and_nothing_is_removed(
    source: Source, pack: SealedPack
) -> None:
    drop(source, pack.id, 1, 2, 3)

    report = source.rebuild()

    assert report.segments_lost == [str(pack.id)]
    assert row(source, pack.id)[1] == "sealed"


def test_shards_of_drives_that_were_not_given_are_not_called_missing(
    source: Source, pack: SealedPack
) -> None:
    report = source.rebuild(without=(1, 2))

    assert missing(source) == []
    assert len(report.drives_missing) == 2


def test_shards_of_a_segment_nobody_knows_are_kept_apart(source: Source) -> None:
    pack = SealedPack(source.storage, [100])

    report = source.rebuild()

    assert len(report.quarantined) == 3
    name = ShardName(pack.id, 1, 0)
    kept = source.below / "0" / "drive-1" / "quarantine" / "unknown-segment" / str(name)
    assert kept.samefile(source.below / "0" / "drive-1" / name.path)
    with psycopg.connect(source.target) as opened:
        assert opened.execute("SELECT count(*) FROM segment").fetchone() == (0,)


def test_an_uncommitted_uploads_shards_are_kept_apart(source: Source, pack: SealedPack) -> None:
    statements.changed(
        "UPDATE segment SET state = 'writing', owner = 'me', lease_until = now() WHERE id = %(i)s",
        i=pack.id,
    )
    copy_changes()

    report = source.rebuild()

    assert [line.rsplit(": ", 1)[1] for line in report.quarantined] == ["uncommitted-upload"] * 3


def test_a_shared_segment_stays_whose_first_commit_is_in_no_entry(
    source: Source, pack: SealedPack
) -> None:
    """Its uploads commit one by one, and the journal may end between them."""
    perform(encode, pack.id)
    statements.changed(
        "UPDATE segment SET state = 'writing', owner = 'me', lease_until = now() WHERE id = %(i)s",
        i=pack.id,
    )
    source.do(source.bucket("Enabled"), "put", "later", b"8 bytes.")
    statements.changed(
        "UPDATE change SET body = jsonb_set(body, '{extents,0,0}', to_jsonb(%(i)s::text))"
        " WHERE kind = 'put'",
        i=pack.id,
    )
    copy_changes()

    report = source.rebuild()

    assert row(source, pack.id)[:2] == ("coded", "stored")
    assert not [line for line in report.quarantined if str(pack.id) in line]


def _open_pack(source: Source, known: UUID, unknown: UUID) -> UUID:
    """An open pack with two records, one of which an entry names that was deleted since."""
    pack = packed(CLUSTER, [(version, b"8 bytes.") for version in (known, unknown)])
    for index, drive in enumerate(pack.copies.drives):
        shards = source.storage.everything[drive].shards
        shards[pack.name(index)] = bytearray(pack.file(index))
    statements.changed(
        "INSERT INTO segment (id, storage_policy, layout, state, owner, lease_until, drives)"
        " VALUES (%(i)s, 'ec-6-3', 'replicated', 'open', 'me', now(), '{1,2,3}')",
        i=pack.segment,
    )
    return pack.segment


def test_records_without_an_entry_are_told_and_their_pack_is_kept(source: Source) -> None:
    space, unknown = source.bucket("Enabled"), new_id()
    written = source.do(space, "put", "deleted", b"8 bytes.")
    source.do(space, "delete", "deleted", written.version_id)
    _open_pack(source, UUID(written.version_id), unknown)
    copy_changes()

    report = source.rebuild()

    assert len(report.records_without_entry) == 3
    assert all(unknown.hex in line for line in report.records_without_entry)
    assert len(report.quarantined) == 3


def test_an_open_segment_is_left_to_be_sealed_as_that_of_a_dead_owner(source: Source) -> None:
    segment = _open_pack(source, new_id(), new_id())
    copy_changes()

    source.rebuild()

    assert row(source, segment)[1] == "open"
    with psycopg.connect(source.target) as opened:
        expired = opened.execute("SELECT lease_until <= now() FROM segment").fetchall()
    assert expired == [(True,)]


def test_a_rebuild_changes_no_file(source: Source, pack: SealedPack) -> None:
    drop(source, pack.id, 2)
    report: Report = source.rebuild()
    before = files(source.below / "0")
    written = {
        f"drive-{n}/{name.path}": bytes(held)
        for n, store in source.storage.everything.items()
        for name, held in store.shards.items()
    }

    assert {path: held for path, held in before.items() if not path.endswith(".json")} == written
    assert report.quarantined == []


def test_a_copy_that_was_closed_early_stays_owed_to_repair(source: Source) -> None:
    pack = SealedPack(source.storage, [100, 200], policy="rep-3")
    statements.changed("UPDATE segment SET confirmed[2] = 0")
    copy_changes()

    source.rebuild()

    assert missing(source) == [(1, 2)]
    assert owed(source, "repair") == [str(pack.id)]


def test_copies_none_of_which_is_confirmed_are_left_to_repair(source: Source) -> None:
    pack = SealedPack(source.storage, [100, 200], policy="rep-3")
    statements.changed("UPDATE segment SET confirmed = '{0,0,0}'")
    copy_changes()

    source.rebuild()

    assert missing(source) == []
    assert owed(source, "repair") == [str(pack.id)]


def test_a_damaged_shard_in_trash_is_missing(source: Source, pack: SealedPack) -> None:
    drive = pack.drives[0]
    name = ShardName(pack.id, 1, 0)
    path = spill(source.storage, source.below / "trashed")
    (path[drive] / "trash").mkdir()
    content = b"x" + (path[drive] / name.path).read_bytes()[1:]
    (path[drive] / "trash" / f"{1:013d}-{name}").write_bytes(content)
    (path[drive] / name.path).unlink()

    report = rebuild(source.target, list(path.values()))

    assert (report.shards_restored, report.shards_missing) == (0, 1)


def test_an_open_pack_of_which_nothing_is_left_is_told(source: Source, pack: SealedPack) -> None:
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"1")
    statements.changed(
        "UPDATE extent SET segment_id = %s WHERE version_id IN (SELECT id FROM version)", pack.id
    )
    statements.changed(
        "UPDATE segment SET state = 'open', owner = 'x', lease_until = now() WHERE id = %s", pack.id
    )
    source.forget(*source.journal("snap"))  # it would contradict the changed extent
    take_snapshot()

    report = source.rebuild(without=tuple(pack.drives))

    assert report.segments_lost == [str(pack.id)]
    assert report.versions_unreadable == 1


def test_versions_whose_segment_no_entry_names_are_told(source: Source) -> None:
    bucket = source.bucket("")
    copy_changes()
    source.do(bucket, "put", "first", b"1")
    copy_changes()
    lost = source.journal()[-1]
    source.do(bucket, "put", "second", b"2")
    copy_changes()
    source.forget(lost)

    report = source.rebuild(accept_gaps=True)

    assert report.rows["version"] == 1
    assert report.versions_unreadable == 1


@pytest.mark.parametrize("policy", ["ec-6-3", "rep-3"])
@pytest.mark.parametrize(("is_journaled", "kept"), [(True, "new"), (False, "new"), (True, "old")])
def test_the_shards_say_whether_a_segment_is_compressed(source, policy, is_journaled, kept):
    query = "SELECT epoch, layout, size, stored_size FROM segment WHERE id = %s"
    pack = SealedPack(source.storage, [5000, 300_000], policy=policy, is_text=True)
    perform(encode, pack.id)
    Compression.objects.create(enabled=True)
    copy_changes()
    rows = {"old": statements.rows(query, pack.id)[0]}
    with override(jobs={"compact_after_s": 0.0}):
        perform(compress)
    rows["new"] = statements.rows(query, pack.id)[0]
    assert rows["new"][-1]
    if is_journaled:
        copy_changes()
    for store in source.storage.everything.values():
        for name in list(store.shards):
            if isinstance(name, ShardName) and name.epoch != rows[kept][0]:
                del store.shards[name]

    assert source.rebuild().segments_lost == []

    with psycopg.connect(source.target) as rebuilt:
        assert rebuilt.execute(query, [pack.id]).fetchone() == rows[kept]
        assert rebuilt.execute("SELECT enabled FROM compression").fetchall() == [(True,)]
