"""Identities, lists and markers are renewed from a good source, and from no other."""

import shutil
from types import SimpleNamespace

import pytest

from objstore_site.home import location, record, run_files
from objstore_site.startup import layouts, small_files, watching
from objstore_site.startup.facts import DriveState
from objstore_site.startup.planning import Step, decide
from storage_nodes.node import spare_identity
from storage_nodes.node.identity import IDENTITY
from tests.support.small_faults import FAULTS, GOLDEN, damage
from tests.support.stopped_store import config_of, facts_of, stopped_store


@pytest.mark.parametrize("disks", [1, 4])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_damaged_file_gets_its_content_back(tmp_path, monkeypatch, disks, fault):
    home, drives = stopped_store(
        tmp_path, disks=disks, added=[tmp_path / "added"], ignores_variables=True
    )
    record.create(home, [])
    spare_identity.keep(drives[0])
    layout = home / ("one-drive.json" if disks == 1 else "drives.json")
    added = home / "nodes/node-1/added-drives.json"
    for file in (drives[0] / IDENTITY, layout, added, home / record.FILE):
        before = file.read_bytes()
        damage(file, fault, monkeypatch)

        facts = facts_of(home)
        if Step.RECORD_LAYOUT in decide(facts).steps:
            layouts.record(facts)
        small_files.renew(facts, print)

        assert facts.present == drives
        assert file.read_bytes() == before


def test_a_drive_without_an_intact_spare_of_this_store_is_not_adopted(tmp_path):
    home, drives = stopped_store(tmp_path, disks=4)
    spare_identity.keep(drives[2])
    spare = drives[2] / spare_identity.FILE
    spare.write_text(spare.read_text().replace("formatted", "formattee"))
    shutil.copy(GOLDEN / "spare-identity-1.json", drives[3] / spare_identity.FILE)
    for drive in drives[1:]:
        (drive / IDENTITY).unlink()

    facts, cluster = facts_of(home), location.cluster_of(drives[0] / IDENTITY)

    states = [DriveState.ABSENT, DriveState.ABSENT, DriveState.OTHER_STORE]
    assert [one.state for one in facts.drives[1:]] == states
    assert not facts.damaged_files
    assert not any(spare_identity.restore(drive, cluster) for drive in drives)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_runner_writes_its_records_again(tmp_path, monkeypatch, fault):
    file, records = tmp_path / "backup-destination.json", run_files.RunRecords(tmp_path)
    file.write_text('{"is_default": true}')
    records.renew()
    damage(file, fault, monkeypatch)

    records.renew()

    assert file.read_text() == '{"is_default": true}'


def test_a_start_clears_unreadable_files_out_of_its_way(tmp_path, monkeypatch):
    for name in ("logs/bad.log", "logs/good.log", "run/metrics/id"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("text")
    damage(tmp_path / "logs/bad.log", "eio", monkeypatch)
    damage(tmp_path / "run/metrics/id", "noise", monkeypatch)

    run_files.discard_damaged(tmp_path)

    left = {one.name for one in tmp_path.rglob("*") if one.is_file()}
    assert left == {"bad.log.damaged", "good.log"}


def test_the_files_are_read_again_once_an_hour(tmp_path, monkeypatch):
    watcher = watching.Watcher(config_of(tmp_path))
    assert not watcher.has_changed()
    later = watching.monotonic() + watching.REREAD_EVERY_S
    monkeypatch.setattr(watching, "monotonic", lambda: later)

    assert [watcher.has_changed(), watcher.has_changed()] == [True, False]


def test_a_mount_that_looks_unchanged_is_checked_within_minutes(tmp_path, monkeypatch):
    same, events = [watching.mounts.Mount(tmp_path, tmp_path)], iter([["mounted"]])
    monkeypatch.setattr(watching.Watcher, "_drive_mounts", lambda _: same)
    watcher = watching.Watcher(config_of(tmp_path))
    watcher._poller = SimpleNamespace(poll=lambda _: next(events, []))
    assert not watcher.has_changed()
    later = watching.monotonic() + 300
    monkeypatch.setattr(watching, "monotonic", lambda: later)

    assert [watcher.has_changed(), watcher.has_changed()] == [True, False]
