"""An owner record lets a store's successors change a place, and stops its snapshots."""

import errno
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock
from uuid import UUID

import pytest
from botocore.exceptions import ClientError
from django.core.files.storage import InMemoryStorage
from django.db import transaction

from objects.tiers.backends import owner_file
from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_core.base.errors import BackupError, NotOwner, TierUnavailable
from objstore_core.django_helpers import statements
from objstore_core.jobs import control, instance
from objstore_features.backup.destinations.storage import StorageDestination
from storage_nodes.node import keyfile
from storage_nodes.ownership import places
from storage_nodes.ownership.record import OwnerRecord, Phase
from tests.support.in_process.tiered import mark_journaled
from tests.support.sftp import sftp_server

pytestmark = pytest.mark.django_db


class MemoryPlace(places.Place):
    text, is_down = "", False

    def read(self):
        if self.is_down:
            raise TierUnavailable()
        return self.text

    def write(self, text, *, is_takeover=False):
        self.text = text


@pytest.fixture
def place(monkeypatch):
    monkeypatch.setattr(places, "CHECK_VALID_S", 0)
    mark_journaled()
    restart()
    place = MemoryPlace("the tier COLD")
    assert place.renew()
    return place


def restart():
    return statements.one("SELECT id FROM history_begin('start')")


@contextmanager
def other_instance():
    """The database forgets what happens in the block, and the place does not."""
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


def assert_refused(place):
    before = place.text
    with pytest.raises(NotOwner, match="take-ownership"):
        place.renew()
    assert place.text == before


def test_a_start_after_a_clean_stop_goes_on_at_once(place):
    place.renew(Phase.STOPPED)
    restart()

    assert place.renew()


def test_a_start_after_a_crash_waits_even_if_it_is_stopped_meanwhile(place, monkeypatch):
    restart()
    assert not place.renew()
    place.renew(Phase.STOPPED)
    restart()
    assert not place.renew()
    monkeypatch.setattr(places, "CLAIM_WAIT_S", 0)
    assert place.renew()


def test_a_record_never_names_a_history_that_a_rebuild_would_lack(place):
    before = place.text
    restart()
    mark_journaled(False)

    assert (place.renew(), place.text) == (False, before)


@pytest.mark.parametrize(
    "later", ["SELECT history_begin('start')", "UPDATE database_history SET position = 9"]
)
def test_an_older_snapshot_is_a_copy(place, later):
    with other_instance():
        statements.changed(later)
        place.renew(Phase.STOPPED)
    restart()

    assert_refused(place)
    assert instance.is_copy()


def test_a_running_original_rejects_the_claim_of_its_snapshot(place):
    with other_instance():
        snapshot = restart()
        assert not place.renew()

    assert place.renew()
    assert place.renew()
    statements.changed("UPDATE database_history SET id = %s WHERE id = %s", snapshot, restart())
    assert_refused(place)


@pytest.mark.parametrize("is_trusted", [True, False])
def test_a_takeover_outlasts_an_outage_and_fences_the_former_owner(place, is_trusted):
    place.is_trusted = is_trusted
    with other_instance():
        restart()
        instance.take_ownership("test")
        place.is_down = True
        with pytest.raises(TierUnavailable):
            place.renew()
        place.is_down = False
        assert place.renew()

    assert_refused(place)
    assert instance.is_copy() == is_trusted
    place.text = ""
    assert_refused(place)


def test_an_outdated_database_is_not_taken_for_a_copy(place, monkeypatch):
    place.text = OwnerRecord(history=UUID(int=7), position=1, written_s=0).encode()
    monkeypatch.setattr(places.holds, "is_compared", lambda: False)

    with pytest.raises(NotOwner):
        place.renew()
    assert not instance.is_copy()


def test_a_damaged_record_holds_its_place_until_the_command(place):
    place.text = place.text.replace("running", "stopped")

    assert_refused(place)
    assert instance.hold().waiting == ["changes to the tier COLD"]
    instance.take_ownership("test")
    assert place.renew()
    assert not instance.hold()


def test_a_former_owner_only_reads_its_backups(place, tmp_path):
    backups = StorageDestination(replace(config().backup, destination=str(tmp_path)), UUID(int=1))
    backups.prepare()
    backups.put("one.bak", b"kept")
    with other_instance():
        restart()
        instance.take_ownership("test")
        backups.place.renew()

    with pytest.raises(NotOwner):
        backups.delete("one.bak")
    with pytest.raises(NotOwner):
        backups.put("one.bak", b"other")
    assert backups.get("one.bak") == b"kept"


def test_the_golden_record_is_read_and_written():
    text = (Path(__file__).parents[2] / "golden/owner-1.txt").read_text().strip()
    record = OwnerRecord.decode(text)

    assert (record.history.int, record.position, record.rejected) == (7, 812, ("8899aabb",))
    assert record.encode() == text


def test_an_earlier_takeover_does_not_cover_a_place_under_a_new_name(place):
    instance.take_ownership("test")
    renamed = MemoryPlace("the backup destination /elsewhere")
    renamed.text = OwnerRecord(history=UUID(int=7), position=1, written_s=0).encode()

    assert_refused(renamed)
    assert instance.is_copy()
    instance.take_ownership("test", [renamed.name])
    assert renamed.renew()


def test_a_full_place_takes_deletes_after_a_clean_stop(place):
    place.renew(Phase.STOPPED)
    restart()
    place.write = Mock(side_effect=TierUnavailable())

    assert place.require_owner()


def test_after_a_crash_a_full_place_needs_the_command_and_a_record_of_this_store(place):
    restart()
    place.write = Mock(side_effect=TierUnavailable())
    with pytest.raises(TierUnavailable):
        place.require_owner()

    instance.take_ownership("test")
    assert place.require_owner()
    with pytest.raises(TierUnavailable):
        place.renew()
    place.text = OwnerRecord(history=UUID(int=7), position=1, written_s=0).encode()
    with pytest.raises(TierUnavailable):
        place.require_owner()


def s3_error(status, code):
    return ClientError(
        {"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}, "PutObject"
    )


@pytest.mark.parametrize(
    "refusal", [PermissionError(), OSError(errno.EROFS, ""), s3_error(403, "AccessDenied")]
)
def test_only_a_destination_that_forbids_a_claim_is_used_without(
    place, tmp_path, monkeypatch, refusal
):
    backups = StorageDestination(replace(config().backup, destination=str(tmp_path)), UUID(int=1))
    backups.prepare()
    backups.put("one.bak", b"kept")
    restart()
    faults = [OSError(errno.ENOSPC, ""), s3_error(503, "SlowDown"), s3_error(403, "QuotaExceeded")]
    monkeypatch.setattr(owner_file, "write", Mock(side_effect=[*faults, refusal]))

    for _ in faults:
        with pytest.raises(BackupError):
            backups.delete("one.bak")
    assert backups.get("one.bak") == b"kept"
    assert backups.require_owner()


@pytest.mark.parametrize(("failing", "left"), [("owner", "second"), ("owner.next", "first")])
def test_a_record_outlasts_failed_writes_on_a_backend_that_never_overwrites(failing, left):
    storage = InMemoryStorage()
    owner_file.write(storage, "owner", "first")

    def save(name, content):
        if name == failing:
            raise TimeoutError
        storage.save(name, content)

    flaky = Mock(spec=storage, wraps=storage, save=save)
    for _ in range(2):
        with pytest.raises(TimeoutError):
            owner_file.write(flaky, "owner", "second")
        assert owner_file.read(storage, "owner") == left
    for text in ("third", "fourth"):
        owner_file.write(storage, "owner", text)
        assert owner_file.read(storage, "owner") == text
    assert storage.listdir("")[1] == ["owner"]


def test_resuming_the_jobs_of_a_copy_takes_over_places_that_it_never_saw(place, tmp_path):
    cluster = keyfile.load_or_create(tmp_path / "node.key").cluster
    settings = {
        "backup": {"destination": str(tmp_path)},
        "nodes": {"key_file": tmp_path / "node.key"},
    }
    with override(replace(config(), home=tmp_path), **settings):
        backups = StorageDestination(config().backup, cluster)
        backups.prepare()
        backups.write_owner(OwnerRecord(history=UUID(int=7), position=1, written_s=0).encode())
        (tmp_path / notices.COPY_FILE).touch()
        instance.mark_copy("It is a copy.", 0)

        for name in instance.waiting_job_types():
            control.resume_family(name, "test")

        assert backups.require_owner()


@pytest.fixture
def over_sftp(place, tmp_path):
    """A server, and a destination on it whose record is from before a crash."""
    with sftp_server(tmp_path) as server:
        options = server.options | {
            "host_key": f"{server.key.get_name()} {server.key.get_base64()}"
        }
        backups = StorageDestination(
            replace(config().backup, destination="sftp"), UUID(int=1), options
        )
        backups.prepare()
        assert backups.require_owner()
        restart()
        yield server, backups
        backups.close()


@pytest.mark.parametrize("step", ["open", "write"])
def test_write_once_storage_takes_backups_after_a_crash_until_a_takeover(over_sftp, step):
    server, backups = over_sftp
    server.refuses_overwrites_at, server.refuses_deletes = step, True
    for name in ("one.bak", "two.bak"):
        backups.put(name, b"kept")
    with other_instance():
        restart()
        instance.take_ownership("test")
        backups.put("three.bak", b"kept")

    with pytest.raises(NotOwner):
        backups.put("four.bak", b"other")
    instance.take_ownership("test")
    assert [backups.require_owner() for _ in range(2)] == [True, True]


def test_storage_that_deletes_but_never_overwrites_gets_its_claim(over_sftp):
    server, backups = over_sftp
    server.refuses_overwrites_at = "open"

    assert not backups.require_owner()
    assert OwnerRecord.decode(backups.read_owner()).phase is Phase.CLAIMED


def test_a_full_sftp_server_keeps_its_record_and_is_not_taken_for_write_once(over_sftp):
    server, backups = over_sftp
    before, server.is_full = backups.read_owner(), True

    for _ in range(2):
        with pytest.raises(BackupError):
            backups.require_owner()
    assert backups.read_owner() == before


def test_takeovers_add_a_limited_number_of_files(monkeypatch):
    monkeypatch.setattr(owner_file, "MAX_FILES", 2)
    storage = InMemoryStorage()
    storage.delete = Mock(side_effect=PermissionError)
    for text in ("first", "second"):
        owner_file.write(storage, "owner", text, is_takeover=True)

    with pytest.raises(owner_file.WriteOnce):
        owner_file.write(storage, "owner", "third", is_takeover=True)
    assert owner_file.read(storage, "owner") == "second"
