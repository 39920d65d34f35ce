"""The file format, restorable ranges and retention, without a database."""

import os
import shutil

import pytest

from objstore_core.base import clock
from objstore_core.base.config import override
from objstore_core.base.crypto import key_file
from objstore_core.base.errors import BackupDamaged, BackupError
from objstore_features.backup import catalog, envelope, names, timelines
from objstore_features.backup.names import WalRange
from tests.support.backups import CHAIN, Memory, at
from tests.support.clock import FakeClock
from tests.support.repository import REPOSITORY

GOLDEN = REPOSITORY / "tests" / "golden" / "backup-1"


@pytest.fixture
def kept(tmp_path):
    key_file(tmp_path / "master.key")
    with override(crypto={"master_key_file": tmp_path / "master.key"}):
        yield Memory()


def test_the_golden_files_still_open(tmp_path):
    shutil.copy(GOLDEN / "master.key", tmp_path)
    golden = Memory()
    golden.files = {path.name: path.read_bytes() for path in GOLDEN.glob("*.bak")}

    with override(crypto={"master_key_file": tmp_path / "master.key"}):
        (entry,) = catalog.read(golden).entries
        assert golden.read(names.part(entry.id, 0)) == b"data"
        assert [golden.read(one.name) for one, _ in entry.wal] == [bytes(100)] * 2

    assert (entry.state, entry.manifest.finished, entry.until) == ("verified", at(0.5), at(2))
    assert [(span.timeline, span.begin) for span in entry.spans] == [(1, 0), (2, 100)]


def test_a_file_is_encrypted_and_opens_only_whole_and_under_its_name(kept):
    secret = os.urandom(1000)
    file = envelope.seal("a.bak", secret)

    assert secret[:20] not in file
    assert envelope.unseal("a.bak", file) == secret
    for name, damaged in (("b.bak", file), ("a.bak", file[:-1]), ("a.bak", b"")):
        with pytest.raises(BackupDamaged, match="checksum"):
            envelope.unseal(name, damaged)
    for name, body in (("b.bak", file[:-32]), ("a.bak", file[:-33])):
        with pytest.raises(BackupDamaged, match="authentication"):
            envelope.unseal(name, body + envelope._checksum(name, body))


def test_a_wrong_or_missing_master_key_is_not_taken_for_damage(kept, tmp_path):
    kept.backup(0)
    other = tmp_path / "other.key"

    with override(crypto={"master_key_file": other}):
        with pytest.raises(BackupError, match="is missing"):
            catalog.read(kept)
        assert not other.exists()
        key_file(other)
        with pytest.raises(BackupError, match="another master key"):
            catalog.read(kept)


def test_backups_under_a_lost_master_key_give_way_to_newer_ones(kept, tmp_path):
    kept.backup(2)
    key_file(tmp_path / "new.key")

    with override(crypto={"master_key_file": tmp_path / "new.key"}):
        kept.backup(0)
        # A newer backup that does not open means that the key is out of date.
        with pytest.raises(BackupError, match="another master key"):
            catalog.read(kept)
        newest = kept.backup(4)
        kept.wal(*range(5))
        assert catalog.read(kept).choose().id == newest
    kept.write(names.history(CHAIN, 1), b"")
    with (
        override(crypto={"master_key_file": tmp_path / "new.key"}),
        pytest.raises(BackupError, match=f"history-{CHAIN}"),
    ):
        catalog.read(kept)


def test_a_gap_in_the_wal_ends_the_range_of_the_backup_before_it(kept):
    first, second = kept.backup(0), kept.backup(4)
    kept.wal(0, 1, 3, 4, 5)
    found = catalog.read(kept)

    assert [entry.until for entry in found.entries] == [at(2), at(6)]
    assert (found.choose(at(1)).id, found.choose().id) == (first, second)
    for time in (at(0), at(3), at(7)):
        with pytest.raises(BackupError, match="They cover 2026-03-01T00:30"):
            found.choose(time)


def test_wal_and_backups_that_a_failover_cut_off_do_not_count(kept):
    kept.backup(0)
    kept.backup(2)
    kept.wal(0, 1, 2)
    kept.write(names.history(CHAIN, 2), b"1\t0/96\tno recovery target specified\n")
    survivor, abandoned = catalog.read(kept).entries
    assert survivor.until == at(1)

    kept.write(WalRange(CHAIN, 2, 150, 900, at(9), True).name, bytes(750))

    survivor, abandoned = catalog.read(kept).entries
    assert (survivor.until, abandoned.until) == (at(9), at(3))
    assert timelines.format_history(survivor.spans) == b"1\t0/96\t\n"


def test_a_failed_or_incomplete_backup_is_not_chosen(kept):
    good, failed, incomplete = kept.backup(0), kept.backup(1, passed=False), kept.backup(2)
    kept.wal(0, 1, 2)
    kept.delete(names.part(incomplete, 0))
    found = catalog.read(kept)

    assert [entry.state for entry in found.entries] == ["verified", "failed", "incomplete"]
    assert (found.choose().id, found.choose(backup_id=failed).id) == (good, failed)


def test_retention_keeps_what_restores_to_any_time_in_the_window(kept):
    ids = [kept.backup(hour) for hour in (0, 2, 4, 6)]
    kept.wal(*range(8))

    assert kept.expire(at(8), keep_s=4 * 3600) == ids[1:]
    assert catalog.read(kept).choose(at(4)).until == at(8)
    assert min(one.start for one in map(WalRange.parse, kept.files) if one) == 100
    assert kept.expire(at(8), keep_at_most=1) == ids[3:]
    assert not [name for name in kept.files if ids[0] in name]


def test_nothing_expires_before_its_replacement_has_passed(kept):
    good = kept.backup(0)
    bad = [kept.backup(hour, passed=passed) for hour, passed in ((1, None), (2, False), (3, None))]
    kept.wal(*range(4))

    assert kept.expire(at(1000), keep_s=0, keep_at_most=1) == [good, *bad[1:]]
    assert catalog.read(kept).choose().to_dict()["restorable_until"] == at(4)


@pytest.fixture
def misdated(kept):
    """Backups at the hours 0, 2 and 5. During the second, the clock was a year ahead."""
    ids = [kept.backup(0), kept.backup(2, ahead_h=8760), kept.backup(5)]
    kept.wal(0, 1, 3, 4, 5, 6)
    kept.wal(2, ahead_h=8760)
    with clock.use(FakeClock(at(7))):
        yield ids


def test_a_restore_is_not_misled_by_a_backup_from_the_future(kept, misdated):
    found = catalog.read(kept)

    assert (found.choose().id, found.choose().until) == (misdated[2], at(7))
    assert found.get(misdated[0]).until == at(7)
    assert found.choose(at(1.5)).id == misdated[0]
    with pytest.raises(BackupError, match="clock was set back"):
        found.choose(at(4.5))


def test_a_backup_from_the_future_stays_until_it_is_replaced_and_displaces_none(kept, misdated):
    assert set(kept.expire(at(7), keep_at_most=2)) == set(misdated)
    assert kept.expire(at(7), keep_at_most=1) == [misdated[2]]
    assert sum(name.startswith("wal-") for name in kept.files) == 3


def test_a_backup_under_a_clock_that_is_behind_expires_no_other(kept):
    kept.backup(0)
    kept.wal(0)
    kept.backup(3, ahead_h=-8760)
    kept.wal(1, 2, 3, ahead_h=-8760)
    files = set(kept.files)

    for now in (at(4 - 8760), at(4)):
        kept.expire(now)
        assert set(kept.files) == files
