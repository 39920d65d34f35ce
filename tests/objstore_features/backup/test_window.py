"""A whole restore needs a tested backup, and the data that was deleted since."""

from datetime import UTC, datetime

from objstore_core.django_helpers import statements
from objstore_features.backup import status
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.window import earliest_whole_restore
from storage_nodes.models import Drive
from tests.support.clusters import register_three_zones


def day(number):
    return number and datetime(2026, 1, number, tzinfo=UTC)


def test_it_begins_at_the_later_of_the_two(db, tmp_path):
    drive = Drive.objects.filter(pk=register_three_zones(tmp_path)[0].pk)
    for state, start, end in (("failed", 1, 9), ("verified", 2, 4), ("verified", 6, 8)):
        Backup(start, state, day(start), day(end), size_bytes=0, stored_bytes=0).save()

    for purged, expected in ((None, 2), (3, 3), (5, 6), (9, None)):
        drive.update(purged_until=day(purged))
        assert earliest_whole_restore() == day(expected)

    drive.update(purged_until=day(3), state="removed", last_seen=day(7))
    assert earliest_whole_restore() == day(7)


def test_a_rebuilt_database_does_not_deny_backups_that_it_has_not_listed(db):
    BackupState.load()
    assert "No backup has passed" in status.current().message
    statements.one("SELECT history_begin('rebuild')")
    assert "objstore backup list" in status.current().message
    BackupState.change(maintained=day(1))
    assert "No backup has passed" in status.current().message
