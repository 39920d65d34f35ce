"""When unreadable bytes count as lost, and when they no longer do."""

import errno

import pytest

from objstore_core.base.config import override
from objstore_core.base.errors import NotEnoughShards
from objstore_core.jobs.models import Job
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.verify import walk
from tests.support.drives import ask
from tests.support.lost_data import drain_shard, fail_reads, pass_comparison, recorded, remove_file
from workers.helpers import salvaging


@pytest.mark.parametrize("kind", ["rep-1", "ec-2-2"])
def test_the_record_goes_when_the_bytes_come_back(bench, kind):
    bench.fill(kind)
    saved = [bytes(file) for file in bench.files()]
    bench.spoil()
    bench.maintain()
    assert recorded()

    for file, content in zip(bench.files(), saved, strict=True):
        file[:] = content
    bench.maintain()

    assert recorded() == bench.unreadable() == set()
    assert not layouts.known_damage(bench.row)


@pytest.mark.parametrize("number", [errno.EACCES, errno.EMFILE])
def test_a_fault_of_the_environment_is_no_loss(bench, monkeypatch, number):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 0, 1 << 30, number)
    bench.maintain()
    assert not recorded()
    with pytest.raises(NotEnoughShards):
        bench.unreadable()


def test_nothing_is_lost_while_a_drive_may_return(bench):
    bench.fill("rep-3")
    bench.spoil()
    bench.drives.miss(3)
    bench.maintain()
    assert not recorded()

    bench.drives.remove(3)
    bench.maintain()
    assert len(recorded()) == 1


def test_absent_files_are_no_loss_until_a_later_comparison_has_passed(bench):
    bench.fill("rep-1", [20_000])
    pass_comparison()
    remove_file(bench, 0)

    with pytest.raises(NotEnoughShards):
        bench.unreadable()
    assert salvaging.examine(bench.row, bench.drives) is None
    assert not recorded()
    assert Job.objects.filter(family="scrub_metadata").exists()

    pass_comparison()
    assert not drain_shard(bench)
    assert recorded() == bench.unreadable() == set(bench.bodies)


def test_a_damaged_database_records_no_loss(bench):
    bench.fill("rep-1", [60_000])
    bench.spoil()
    ask("INSERT INTO metadata_check (damage) VALUES ('A row differs.') RETURNING 1")
    assert salvaging.examine(bench.row, bench.drives) is None
    assert not recorded()


def test_errors_in_every_sector_are_no_loss_until_they_have_lasted(bench, monkeypatch):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 0, 1 << 30)
    with override(jobs={"trash_s": 86_400.0}):
        bench.maintain()
        assert not recorded()
        with pytest.raises(NotEnoughShards):
            bench.unreadable()

        ask("UPDATE segment_shard SET noticed = noticed - interval '11 minutes' RETURNING 1")
        bench.maintain()
    assert recorded() == bench.unreadable() == set(bench.bodies)


@pytest.mark.parametrize("passes", [True, False])
def test_the_first_verification_records_absent_files_if_the_database_passes(bench, passes):
    bench.fill("rep-1", [20_000])
    pass_comparison()
    remove_file(bench, 0)
    cluster = walk.Cluster(
        id=bench.drives.cluster,
        store=bench.drives.everything.__getitem__,
        drives=bench.row.drives,
        check_metadata=pass_comparison if passes else lambda: None,
    )

    assert not walk.verify(cluster, walk.Wanted()).is_whole

    assert recorded() == (set(bench.bodies) if passes else set())
