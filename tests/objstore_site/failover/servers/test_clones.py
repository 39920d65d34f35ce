"""A clone replaces a data directory only if it is whole and not behind, wherever that lies."""

import errno
import shutil
from collections import namedtuple

import pytest

from objstore_site.embedded.servers import LocalServers
from objstore_site.failover import clones, data_directory
from objstore_site.failover.base_backup import CloneError, Source
from objstore_site.home import database_path
from objstore_site.system.complaint import Complaint
from tests.support.postgres_servers import execute
from tests.support.small_faults import fail_lookups


async def test_a_clone_that_is_behind_is_dropped_and_an_interrupted_swap_is_finished(
    site, primary, root, monkeypatch
):
    source, data = Source(site, site.membership.address), site.home.database
    await source.test_replication()
    with monkeypatch.context() as full:
        full.setattr(shutil, "disk_usage", lambda path: namedtuple("Usage", "free")(1 << 20))
        with pytest.raises(CloneError, match="1 MiB are free"):
            await source.clone(clones.unfinished(site), 16)
    await source.clone(clones.verified(site), 16)
    shutil.copytree(clones.verified(site), root / "spare")
    execute(primary, "CREATE TABLE later AS SELECT 1")
    primary.stop()
    with pytest.raises(CloneError, match="Replication from the primary fails"):
        await source.test_replication()

    assert not clones.swap_in(site)
    assert not (data / "standby.signal").exists()
    assert not clones.verified(site).exists()

    (root / "spare").rename(clones.verified(site))
    data.rename(clones.replaced(site))
    clones.discard_unused(site)
    data_directory.prepare(site, site.stored_roster())
    assert (data / "standby.signal").exists()

    data_directory.set_aside(site)
    assert len(list(site.config.home.glob("postgresql.2*/global/pg_control"))) == 2


def fill(directory):
    (directory / "global").mkdir(parents=True)
    (directory / "PG_VERSION").write_text("16")


def test_a_link_survives_when_the_database_is_set_aside(site, root):
    fill(root / "disk" / "pg")
    site.home.database_entry.symlink_to(root / "disk" / "pg")

    former = data_directory.set_aside(site)
    with pytest.raises(Complaint, match="Mount that disk"):
        LocalServers.of(site.config, site.home)
    data_directory.make_ready_to_start(site)

    assert former.parent == root / "disk"
    assert site.home.database == site.home.database_entry.resolve() == root / "disk" / "pg"
    assert not data_directory.has_database(site)


def test_a_database_on_a_mount_point_moves_into_a_directory_there(site, monkeypatch):
    mount = site.home.database_entry
    monkeypatch.setattr(database_path, "_is_mount", lambda path: path.resolve() == mount)
    (mount / "lost+found").mkdir(parents=True)
    assert not database_path.has_files(site.home.database)
    fill(mount)
    assert site.home.database == mount

    former = data_directory.replace_database(site, lambda: fill(site.home.database))

    assert site.home.database == mount / "data"
    assert {one.name for one in mount.iterdir()} == {"data", former.name, "lost+found"}
    assert {one.name for one in former.iterdir()} == {"global", "PG_VERSION"}


def test_a_clone_whose_control_file_cannot_be_read_is_not_taken_for_unfinished(site, monkeypatch):
    fill(data := site.home.database)
    for name in ("backup_label", "global/pg_control"):
        (data / name).touch()
    fail_lookups(monkeypatch, data / "global/pg_control")

    with pytest.raises(OSError, match="Input/output"):
        data_directory.make_ready_to_start(site)

    assert (data / "PG_VERSION").read_text() == "16"


def test_a_database_on_a_mount_point_is_found_despite_an_io_error(root, monkeypatch):
    fill(mount := root / "disk")
    monkeypatch.setattr(database_path, "_is_mount", lambda path: path == mount)
    for name in ("PG_VERSION", "global"):
        fail_lookups(monkeypatch, mount / name)

    assert database_path.locate(mount) == mount


def test_an_io_error_does_not_make_a_mount_point_of_former_databases_one(root, monkeypatch):
    fill((mount := root / "disk") / "data.former")
    monkeypatch.setattr(database_path, "_is_mount", lambda path: path == mount)
    fail_lookups(monkeypatch, mount / "PG_VERSION")

    assert database_path.locate(mount) == mount / "data"


def test_a_disk_that_the_user_may_not_read_is_not_called_dead(root, monkeypatch):
    (entry := root / "postgresql").symlink_to(root / "disk/pg")
    fail_lookups(monkeypatch, root / "disk", errno.EACCES)

    with pytest.raises(PermissionError):
        database_path.finish_exchange(entry)


def test_a_dead_disk_under_an_exchange_is_named(root, monkeypatch):
    (entry := root / "postgresql").symlink_to(root / "disk/pg")
    fail_lookups(monkeypatch, root / "disk")

    with pytest.raises(Complaint, match="postgresql cannot be read: Input/output"):
        database_path.finish_exchange(entry)
