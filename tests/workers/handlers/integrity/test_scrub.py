"""Scrub and anti-entropy find damage that no client reads."""

import random
from uuid import uuid4

import pytest

from objstore_core.base import config as configuration
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import ENCODE, SCRUB
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet
from storage_nodes.erasure.signature import Signature
from storage_nodes.formats.shard_file import HEADER_SIZE, BlockSums
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import checks, layouts
from storage_nodes.models import KeptShard, SegmentCheck
from tests.support.coded import coded
from tests.support.drives import SealedPack, ask
from tests.support.sparse import coded_packs
from tests.support.work import Claim, perform
from workers.handlers.integrity import anti_entropy, check_recent, scrub
from workers.runtime import pacing

pytestmark = pytest.mark.usefixtures("journaled")


def stored(drives):
    return layouts.segment(coded_packs(drives, 1)[0].id)


def file_of(drives, row, index):
    return drives.file(row.drives[index], row.id, row.epoch, index)


def falsify(drives, row, index):
    """Change a byte, and give the shard checksums that match."""
    file, layout = file_of(drives, row, index), coded(row)
    file[HEADER_SIZE + index] ^= 1
    end, sums = HEADER_SIZE + layout.shard_length, BlockSums(layout.name(index))
    sums.update(bytes(file[HEADER_SIZE:end]))
    file[end:] = sums.footer(row.size).pack(layout.name(index))


def test_a_scheduled_pass_finds_damaged_parity_and_copies_once_they_are_due(drives):
    row, pack = stored(drives), SealedPack(drives, [500, 900], policy="rep-3")
    file_of(drives, row, 8)[HEADER_SIZE] ^= 1
    pack.spoil(drives, 1)
    perform(scrub.scrub)
    assert not SegmentCheck.objects.exists()
    ask("UPDATE segment SET created = now() - interval '31 days' RETURNING id")
    assert checks.coverage()["overdue"] == 2

    perform(scrub.scrub)

    assert layouts.known_damage(row) == {8: "corrupt"}
    assert layouts.known_damage(layouts.segment(pack.id)) == {1: "corrupt"}
    assert [bool(at) for at in SegmentCheck.objects.get(pk=row.id).verified] == [True] * 8 + [False]
    assert checks.coverage()["overdue"] == 0
    assert not list(scrub.scrub("", None, Claim()))


def test_an_inconsistent_shard_that_a_recovery_kept_is_quarantined_first(drives):
    row = stored(drives)
    falsify(drives, row, 2)
    before, drive = bytes(file_of(drives, row, 2)), row.drives[2]
    KeptShard.objects.create(id=uuid4(), segment_id=row.id, epoch=row.epoch, index=2, drive=drive)

    perform(scrub.scrub, full=True)

    assert file_of(drives, row, 2) != before
    assert drives.everything[drive].quarantined == [(coded(row).name(2), before)]


def test_one_inconsistent_shard_is_rewritten_and_two_are_reported(drives):
    row = stored(drives)
    for index in (2, 7):
        before = bytes(file_of(drives, row, index))
        falsify(drives, row, index)
        perform(scrub.scrub, full=True)
        assert file_of(drives, row, index) == before
    assert checks.coverage()["inconsistent"] == 0

    falsify(drives, row, 2)
    falsify(drives, row, 7)
    perform(scrub.scrub, full=True)

    assert checks.coverage()["inconsistent"] == 1


def test_nodes_with_either_coder_compute_the_same_signature():
    def signature(*pieces):
        made = Signature()
        for piece in pieces:
            made.update(piece)
        return made.digest()

    first, second = (random.Random(seed).randbytes(1 << 20) for seed in (1, 2))
    fast = signature(first, second)
    with configuration.override(coding={"fast_path": False}):
        assert signature(first, second) == fast != signature(second, first)


def test_an_unreachable_drive_is_not_damage_and_leaves_the_segment_unverified(drives):
    row = stored(drives)
    drives.hide(row.drives[0])

    perform(scrub.scrub, full=True)

    assert not layouts.known_damage(row)
    assert checks.coverage()["verified"] == 0


def test_a_throttled_pass_frees_its_worker_and_resumes(drives):
    coded_packs(drives, 3)
    with configuration.override(jobs={"scrub_rate": 1024}):
        steps = scrub.scrub("", None, Claim(full=True))
        first = next(steps)
        with pytest.raises(NotYet):
            next(steps)

    rest = scrub.scrub("", first.cursor, Claim(full=True))

    assert [(step.done, step.total) for step in rest] == [(2, 3), (3, 3)]


def test_passes_pause_only_while_urgent_jobs_wait(drives):
    enqueue(SCRUB)
    assert pacing.pause_s(SCRUB) == 0
    enqueue(ENCODE, uuid4())
    assert pacing.pause_s(SCRUB) == SCRUB.slice_s


def test_anti_entropy_finds_missing_files_on_every_page(drives, monkeypatch):
    settings = configuration.Config.from_env({"OBJSTORE_JOBS_ANTI_ENTROPY_BATCH": "2"})
    monkeypatch.setattr(anti_entropy, "config", lambda: settings)
    rows = [layouts.segment(pack.id) for pack in coded_packs(drives, 7)]
    for index, row in enumerate(rows):
        del drives.everything[row.drives[index]].shards[coded(row).name(index)]

    perform(anti_entropy.anti_entropy)

    assert [layouts.known_damage(row) for row in rows] == [{n: "missing"} for n in range(7)]


def test_the_check_of_recent_writes_finds_missing_shards_of_new_segments_only(drives, monkeypatch):
    monkeypatch.setattr(check_recent, "PAGE", 2)
    rows = [layouts.segment(pack.id) for pack in coded_packs(drives, 5)]
    for row in rows:
        del drives.everything[row.drives[3]].shards[coded(row).name(3)]
    statements.changed(
        "UPDATE segment SET changed = now() - interval '1 day' WHERE id = %s", rows[0].id
    )

    first = next(check_recent.check_recent("", None, Claim()))
    *_, last = check_recent.check_recent("", first.cursor, Claim())

    assert (first.done, last.done) == (2, 2)
    assert [layouts.known_damage(row) for row in rows] == [{}, *[{3: "missing"}] * 4]


def test_an_open_pack_is_sealed_for_repair_only_if_it_lacks_a_copy(drives):
    intact, damaged = (SealedPack(drives, [500], seed=seed) for seed in (1, 2))
    statements.changed(
        "UPDATE segment SET state = 'open', owner = 'a', lease_until = now() + interval '1 h'"
    )
    del drives.everything[damaged.drives[1]].shards[ShardName(damaged.id, 1, 1)]

    perform(check_recent.check_recent)

    assert layouts.segment(intact.id).state == "open"
    assert layouts.known_damage(layouts.segment(damaged.id)) == {1: "missing"}


def test_only_a_pass_with_time_to_spare_rests_for_clients(drives, monkeypatch):
    row = stored(drives)
    monkeypatch.setattr(scrub.DiskShare, "rest_s", lambda _: 8.0)
    assert next(scrub.scrub("", None, Claim(full=True))).rest_s == 8
    assert next(scrub.scrub(f"drive:{row.drives[0]}", None, Claim())).rest_s == 0
    monkeypatch.setattr(scrub, "_COST", f"SELECT {1 << 45}")
    assert next(scrub.scrub("", None, Claim(full=True))).rest_s == 0
