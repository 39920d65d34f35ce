"""The journal's files follow the cluster as it grows, and the record of their places is true."""

from dataclasses import replace

import pytest

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.jobs import journal_placement
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster.fleet import AVOID_S, Avoided
from tests.support.clock import FakeClock
from tests.support.journals import begin, change, copy_changes, files
from workers.handlers.journaling.journal import SNAPSHOT, TEND


def hosts_of(drives, layout, zones=None):
    """Give each host this many drives, and hide all but the first host's."""
    hosts = [f"host-{number}" for number, count in enumerate(layout) for _ in range(count)]
    for number, drive in drives.drives.items():
        host = hosts[number - 1] if number <= len(hosts) else "spare"
        drives.drives[number] = replace(drive, host=host, zone=(zones or {}).get(host, host))
    drives.hide(*range(layout[0] + 1, 13))
    return range(layout[0] + 1, len(hosts) + 1)


def holders(drives):
    names = [*files(drives), *files(drives, "snap")]
    return {
        name: frozenset(n for n, store in drives.everything.items() if name in store.shards)
        for name in names
    }


def host_counts(drives):
    return {len({drives.drives[n].host for n in held}) for held in holders(drives).values()}


def queued():
    return set(Job.objects.filter(family="journal").values_list("subject", flat=True))


def write_some():
    begin()
    for _ in range(2):
        change()
        copy_changes()
    Job.objects.all().delete()


@pytest.mark.parametrize(
    ("layout", "zones"),
    [
        ((1, 1, 1), None),
        ((3, 3, 3), None),
        ((4, 4, 4), None),
        ((4, 1, 1), None),
        ((4, 4, 4), {"host-0": "rack", "host-1": "rack", "host-2": "rack"}),
    ],
)
def test_files_written_before_a_join_reach_every_new_host(drives, layout, zones):
    joining = hosts_of(drives, layout, zones)
    write_some()
    before = holders(drives)
    assert host_counts(drives) == {1}

    drives.show(*joining)
    copy_changes()
    assert queued() == {TEND}
    copy_changes(TEND)

    after = holders(drives)
    assert host_counts(drives) == {3}
    assert all(before[name] <= after[name] for name in before)
    assert all(len(set(copies)) == 1 for copies in files(drives).values())
    assert {one.drives for one in journal_placement.needed()} == set(after.values())
    copy_changes(TEND)
    assert holders(drives) == after


def test_a_host_that_takes_no_copy_is_not_recorded_and_is_tried_again(drives):
    joining = hosts_of(drives, (4, 4))
    write_some()
    drives.show(*joining)
    for drive in joining:
        drives.everything[drive].fenced = True

    with pytest.raises(NotYet):
        copy_changes(TEND)
    assert all(one.drives <= {1, 2, 3, 4} for one in journal_placement.needed())

    drives.everything[joining[-1]].fenced = False
    copy_changes(TEND)
    assert host_counts(drives) == {2}


def test_a_node_that_refused_while_it_started_gets_new_files_within_seconds(drives):
    drives.show(*hosts_of(drives, (4, 1)))
    write_some()
    with clock.use(FakeClock()) as fake:
        drives.avoided = Avoided(300.0)
        drives.everything[5].gone = True
        change()
        copy_changes()
        drives.everything[5].gone = False
        fake.advance(AVOID_S + 1)
        change()
        copy_changes()

    assert max(files(drives)) in drives.everything[5].shards


@pytest.mark.parametrize("kind", ["jrn", "snap"])
def test_a_file_without_any_copy_is_reported_and_a_new_snapshot_replaces_it(drives, kind):
    write_some()
    lost = min(files(drives, kind))
    for store in drives.everything.values():
        store.shards.pop(lost, None)

    copy_changes(TEND)
    assert frozenset() in {one.drives for one in journal_placement.needed()}
    assert SNAPSHOT in queued()
    copy_changes(SNAPSHOT)

    newest = max(files(drives, "snap"))
    assert newest.number > max(files(drives)).number
    assert journal_placement.needed() == [("snap", holders(drives)[newest])]


def test_files_of_an_earlier_release_count_only_once_they_were_listed(drives):
    write_some()
    statements.changed("DELETE FROM journal_placement")
    change()
    copy_changes()
    assert journal_placement.needed() is None
    assert queued() == {TEND}

    copy_changes(TEND)

    assert {one.kind for one in journal_placement.needed()} == {"snap", "jrn"}


def test_a_listing_does_not_erase_what_was_written_meanwhile(drives):
    write_some()
    mark = journal_placement.mark()
    journal_placement.add("jrn", [1], 1000)

    journal_placement.replace(mark, {journal_placement.Placement("snap", frozenset({2, 3})): 999})

    assert sorted(journal_placement.needed()) == [("jrn", {1}), ("snap", {2, 3})]
