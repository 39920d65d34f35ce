"""What a start makes of a home, a database or a certificate that is not there."""

import errno
import shutil
import time
from argparse import Namespace
from pathlib import Path

import pytest

from objstore_core.base import notices
from objstore_core.base.config import override
from objstore_site.home import location
from objstore_site.home.directory import Home
from objstore_site.server import command, directories
from objstore_site.startup import database_files, repairs
from objstore_site.startup.execution import require_plan
from objstore_site.startup.facts import LiveCopy
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import mounts, probe
from tests.support.stopped_store import config_of, facts_of, stopped_store, with_keys


@pytest.fixture
def mounted(monkeypatch):
    points = []
    monkeypatch.setattr(mounts, "table", lambda: [mounts.Mount(one, Path("/")) for one in points])
    return points


@pytest.mark.parametrize("part", ["disk0", "disk0/objstore-home/postgresql"])
def test_a_new_disk_is_used_and_an_unmounted_one_is_waited_for(tmp_path, mounted, part):
    mounted.append(tmp_path / part)
    home, drives = stopped_store(tmp_path)
    with_keys(drives[1:2])
    shutil.rmtree(tmp_path / part)

    assert directories.layout([one.parent for one in reversed(drives)], None)[0] == home
    require_plan(facts_of(home, drives))
    mounted.clear()
    with pytest.raises(Complaint, match=f"not mounted at {tmp_path / part}"):
        require_plan(facts_of(home, drives))


def test_no_new_store_is_made_below_an_unmounted_entry_of_fstab(tmp_path, mounted, monkeypatch):
    (tmp_path / "fstab").write_text(f"# disks\nLABEL=a {tmp_path}/my\\040disk xfs nofail 0 2\n")
    monkeypatch.setattr(mounts, "FSTAB", tmp_path / "fstab")

    with pytest.raises(Complaint, match="not mounted"):
        require_plan(facts_of(tmp_path / "my disk" / "data", []))
    mounted.append(tmp_path / "my disk")
    require_plan(facts_of(tmp_path / "my disk" / "data", []))


def test_a_lost_home_without_keys_on_the_drives_names_the_import(tmp_path):
    home, drives = stopped_store(tmp_path, tmp_path / "home")
    shutil.rmtree(home)

    with pytest.raises(Complaint, match="objstore keys import"):
        require_plan(facts_of(home, drives))
    with pytest.raises(Complaint, match="--home"):
        directories.layout([one.parent for one in drives], None)


def test_the_home_leaves_a_disk_that_fails_but_not_one_that_is_slow(tmp_path, monkeypatch):
    disks = [one.parent for one in stopped_store(tmp_path)[1]]

    failed = dict.fromkeys(disks[0].iterdir(), errno.EIO)  # the listing is cached
    monkeypatch.setattr(probe, "errors", lambda paths: failed)
    assert directories.layout(disks, None)[0] == disks[1] / "objstore-home"
    monkeypatch.setattr(probe, "errors", lambda paths: {disks[0]: probe.HANGS})
    with pytest.raises(Complaint, match="does not respond"):
        directories.layout(disks, None)


@pytest.mark.parametrize(("former", "given"), [("/certs", "/certs"), ("/root/.minio/certs", None)])
def test_a_store_that_has_served_tls_needs_its_certificate(tmp_path, former, given):
    home, _ = stopped_store(tmp_path, certificates=former)

    with override(config_of(home)):
        command._require_certificate(Namespace(certs_dir=given, no_tls=True), location.read(home))
        with pytest.raises(Complaint, match="--no-tls"):
            command._require_certificate(
                Namespace(certs_dir=given, no_tls=False), location.read(home)
            )
    assert former in notices.read(home)[notices.START].problem


def test_a_copy_of_a_running_database_is_told_from_a_killed_one(tmp_path):
    home = Home(stopped_store(tmp_path)[0])
    pid_file = home.database / "postmaster.pid"
    if not database_files._created(home.path):
        pytest.skip("the file system records no time of birth")

    pid_file.write_text(f"7\n/data\n{time.time():.0f}\n")
    assert database_files.live_copy(home) is LiveCopy.NO
    pid_file.write_text(f"7\n/data\n{time.time() - 3600:.0f}\n")
    assert database_files.live_copy(home) is LiveCopy.NEW
    pid_file.unlink()
    for age_s, state in ((-60, LiveCopy.NO), (3600, LiveCopy.NEW)):
        (home.path / database_files.HELD_FILE).write_text(f"{time.time() - age_s:.0f}\n")
        assert database_files.live_copy(home) is state
    for state in LiveCopy:
        database_files.mark(home, state)
        assert database_files.live_copy(home) is state


def test_empty_directories_and_modes_are_restored(tmp_path):
    home, drives = stopped_store(tmp_path)
    private = (home / "keys" / "master.key", drives[1] / "journal")
    for path in private:
        path.chmod(0o777)

    repairs.repair(Home(home), drives)

    assert (home / "postgresql" / "pg_logical" / "snapshots").is_dir()
    assert [path.stat().st_mode & 0o007 for path in private] == [0, 0]


def test_no_new_store_is_made_below_an_enabled_mount_unit(tmp_path, mounted, monkeypatch):
    (wanted := tmp_path / "units/local-fs.target.wants").mkdir(parents=True)
    (unit := wanted.parent / "disk.mount").write_text(f"[Mount]\nWhere={tmp_path}/disk\n")
    monkeypatch.setattr(mounts, "UNITS", wanted.parent)
    require_plan(facts_of(tmp_path / "disk" / "data", []))

    (wanted / unit.name).symlink_to(unit)
    with pytest.raises(Complaint, match="not mounted"):
        require_plan(facts_of(tmp_path / "disk" / "data", []))
