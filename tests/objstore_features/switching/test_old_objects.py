"""The intake, reads and the conversion's evidence, on a database with drives in memory."""

import shutil
import threading
from types import SimpleNamespace
from uuid import uuid4

import pytest

from buckets.models import Bucket
from objects import blocking
from objects.engine import reading
from objects.services.reports import durability_report
from objects.services.reports.risk import estimate
from objects.services.reports.risk.facts import Facts
from objects.services.reports.risk.model import Assumptions
from objects.services.tiers import control, moves
from objects.services.versions.rename import rename
from objstore_core.base import config as configuration
from objstore_core.base.errors import DataLost, InvalidRequest, KMSUnavailableException
from objstore_core.base.io import bridge, deadline
from objstore_core.base.ranges import ByteRange
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import GiveUp, NotYet
from objstore_core.tenants.models import AccessKey
from objstore_features.minio_volume.keys import Key
from objstore_features.replication.models import MinioVolume
from objstore_features.switching import folders, service, starting
from objstore_features.switching import reading as source_reading
from objstore_features.switching.configuration import Configuration
from objstore_features.switching.starting import Start
from objstore_site.status import features, minio_volume
from storage_nodes.cluster import exposure
from storage_nodes.models import Drive, Node, Zone
from tests.support import session
from tests.support.minio_history.server import SECRET_KEY
from tests.support.namespace import Namespace, acting, drained, new_tenant, store_in_memory
from tests.support.older_pages import silently
from workers.helpers import conversion, conversion_checks

KEPT = ("blocks", "headers", "kms", "sse-c")


@pytest.fixture
def switch(django_db_blocker, drives, tmp_path, monkeypatch):
    """Takes in a part of the volume, and returns its bucket `plain`."""
    for folder in (one for drive in drives for one in (drive / "plain").iterdir()):
        if folder.name not in KEPT:
            shutil.rmtree(folder)
    monkeypatch.setattr(source_reading, "_shared", source_reading._Shared())
    monkeypatch.setattr(conversion, "wait_if_held", lambda: None)
    monkeypatch.setattr(conversion_checks, "room_bytes", lambda: 1 << 40)
    monkeypatch.setattr(conversion_checks, "until_safe", lambda *_: iter(()))
    monkeypatch.setattr("objstore_features.switching.folders.record_state", lambda *_: None)
    name, secret = SECRET_KEY.split(":")
    with session.current().fresh_database(django_db_blocker):
        opened = store_in_memory()
        store, segments = bridge.run(opened.__aenter__())
        monkeypatch.setattr(blocking, "store", lambda: store)
        created = bridge.run(new_tenant(store))

        def start():
            Start(drives=drives, accepted_unreadable=1, say=print, progress=print).run()
            return Namespace(store, segments, created.access_key, "plain")

        kms = {"implied_key": name, "secret": secret, "provider": "secret"}
        with configuration.override(cluster={"tenant": created.tenant.name}, kms=kms):
            yield start
        bridge.run(opened.__aexit__(None, None, None))


def read(space, key, part=None):
    async def whole():
        found = await space.look(key)
        return await drained(await reading.open_version(space.store, found.version, part))

    return bridge.run(whole())


def convert(drives):
    """The keys that MinIO's volume still has afterwards."""
    service.convert(actor="test")
    list(conversion.run(None))
    return {path.parent.name for path in drives[0].glob("[!.]*/**/xl.meta")}


def codes():
    return {one.code for one in minio_volume.problems(MinioVolume.objects.get())}


def test_ranges_of_an_encrypted_upload_are_the_same_before_and_after(switch, drives):
    space, key = switch(), "kms/gaps.txt"
    whole = read(space, key)
    for start, stop in ((0, 1), (65_535, 65_537), (70_000, 3 << 20), ((9 << 20) - 1, len(whole))):
        assert read(space, key, ByteRange(start, stop)) == whole[start:stop]

    assert convert(drives) == {"sse-c"}

    assert read(space, key) == whole
    with configuration.override(kms={"secret": "x" * 44}), pytest.raises(KMSUnavailableException):
        read(space, key)


def test_files_go_for_a_recorded_delete_but_not_for_a_missing_row(switch, drives):
    space = switch()
    bridge.run(space.delete("headers"))
    bridge.run(space.delete("sse-c"))
    bridge.run(space.put("kms/1001", b"replaced"))
    bridge.run(rename(space.store, *acting(bridge.run(space.look())), "kms/SHA1", "renamed"))
    silently("DELETE FROM version WHERE key IN ('blocks', 'renamed')")

    assert convert(drives) == {"blocks", "SHA1", "sse-c"}
    assert service.describe()["problems"]["kept"] == 3


def test_a_renamed_or_archived_version_and_a_running_download_outlive_the_files(
    switch, drives, tmp_path
):
    space = switch()
    expected = {key: read(space, key) for key in ("blocks", "kms/1001", "kms/parts.txt")}
    control.add("GLACIER", backend="filesystem", options={"location": str(tmp_path)}, actor="test")
    found = bridge.run(space.look("kms/1001"))
    queued = moves.placement_of(found.version)._replace(
        tiering=found.version.tiering._replace(target="GLACIER")
    )
    bridge.run(moves.commit(space.store, found, queued, None))
    assert bridge.run(moves.transition(space.store, bridge.run(space.look("kms/1001"))))
    bridge.run(rename(space.store, *acting(found), "blocks", "renamed"))
    download = bridge.run(
        reading.open_version(space.store, bridge.run(space.look("kms/parts.txt")).version)
    )

    assert convert(drives) == {"sse-c"}

    assert read(space, "renamed") == expected["blocks"]
    assert read(space, "kms/1001") == expected["kms/1001"]
    assert bridge.run(drained(download)) == expected["kms/parts.txt"]
    assert codes() == {"minio-unreadable"}


def test_damage_fails_the_read_reaches_status_and_keeps_the_files(switch, drives):
    space = switch()
    for drive in drives[1:]:
        with next(drive.glob("plain/blocks/*/part.1")).open("r+b") as shard:
            shard.write(b"noise")

    with pytest.raises(DataLost, match="1 of the 2 intact shards"):
        read(space, "blocks")

    assert "minio-damaged" in codes()
    assert convert(drives) == {"blocks", "sse-c"}


def test_nothing_is_deleted_once_minio_runs_again(switch, drives, monkeypatch):
    switch()
    starting = (drives[0] / ".minio.sys/tmp/probe").touch
    monkeypatch.setattr(conversion_checks, "until_safe", lambda *_: [starting()])

    with pytest.raises(NotYet, match="MinIO has run"):
        convert(drives)

    assert (drives[0] / "locked/later/xl.meta").exists()


@pytest.mark.parametrize(
    "document",
    ["policies/long/policy.json", "groups/staff/members.json", "policydb/groups/staff.json"],
)
def test_whoever_may_have_lost_a_deny_gets_no_rights(switch, drives, document):
    for drive in drives:
        (drive / ".minio.sys/config/iam" / document / "xl.meta").write_bytes(b"noise")

    switch()

    user = AccessKey.objects.get(pk="alice").user
    assert not user.attached_policies
    assert statements.rows("SELECT FROM iam_membership") == []
    assert "minio-left-out" in codes()


def test_a_finished_conversion_stays_finished_without_minios_folders(switch, drives):
    switch()
    MinioVolume.objects.update(state="converted")  # as a rebuild leaves it
    for drive in drives:
        shutil.rmtree(drive / ".minio.sys")

    with pytest.raises(InvalidRequest, match="is converted"):
        service.convert(actor="test")

    assert list(conversion.run(None)) == []  # its job may have been queued twice
    found = service.describe()
    assert (found["state"], found["converted_bytes"]) == ("converted", found["size_bytes"])


def test_a_new_home_gets_minios_settings_without_its_drives(switch, tmp_path, monkeypatch):
    stored = {"MINIO_API_CORS_ALLOW_ORIGIN": "https://a.example"}
    monkeypatch.setattr(Configuration, "variables", lambda _: stored)
    switch()
    MinioVolume.objects.update(state="converted")
    monkeypatch.setattr(starting, "config", lambda: SimpleNamespace(home=tmp_path))

    Start(drives=[], say=print, progress=print).run()

    assert folders.variables_in(tmp_path) == stored


def test_deleting_any_old_object_makes_room_for_a_conversion(switch, drives, monkeypatch):
    space = switch()
    bridge.run(space.delete("kms/parts.txt"))
    files = drives[0] / "plain/kms/parts.txt"
    monkeypatch.setattr(conversion_checks, "room_bytes", lambda: 0 if files.exists() else 1 << 40)

    assert convert(drives) == {"sse-c"}


def test_status_counts_only_the_redundancy_that_minios_files_have(switch, drives):
    switch()
    assert features.spare_minio_drives() == 2

    shutil.rmtree(drives[0])
    assert features.spare_minio_drives() == 1

    MinioVolume.objects.update(state="converted")
    assert features.spare_minio_drives() is None


def test_the_durability_reports_count_minios_files(switch, drives):
    switch()
    zone = Zone.objects.create(name="minio")
    node = Node.objects.create(id=uuid4(), name="minio", zone=zone, state="up")
    ids = [
        Drive.objects.create(node=node, uuid=uuid4(), path=f"{one}/.objstore", state="active").pk
        for one in drives
    ]

    assert [(one["drives"], one["nodes"]) for one in exposure.of_store()["levels"]] == [(2, 0)]
    assert durability_report.what_if(ids[:2])["unreadable"] == []
    assert "plain" in {one["bucket"] for one in durability_report.what_if(ids[:3])["unreadable"]}
    plain = Bucket.objects.get(name="plain").pk
    assert durability_report.of_bucket(plain)["tolerance"]["drives"] == 2
    advice = estimate.of_store(Assumptions())["for_durability"]
    assert "Convert MinIO's volume" in {one["change"] for one in advice}

    Drive.objects.filter(pk=ids[0]).update(state="removed")
    assert [level["drives"] for level in exposure.of_store()["levels"]] == [1]
    assert sum(Facts.read(Assumptions()).unconverted.shape) == 3

    MinioVolume.objects.update(state="converted")
    assert exposure.of_store()["levels"] == []


def test_a_hung_drive_is_left_out_and_reported_once_it_is_back(switch, drives, monkeypatch):
    def call(name, work, real=deadline.call, **options):
        if name == str(drives[0]):
            raise deadline.Expired(name)
        return real(name, work, **options)

    switch()
    with monkeypatch.context() as patch:
        patch.setattr(deadline, "call", call)
        assert convert(drives[1:]) == {"sse-c"}
        assert "minio-converting" not in codes()

    assert "minio-converting" in codes()
    assert convert(drives) == {"sse-c"}
    assert "minio-converting" not in codes()


def test_an_error_of_the_drives_does_not_finish_the_conversion(switch, drives):
    switch()
    for record in (drive / "plain/blocks/xl.meta" for drive in drives):
        record.unlink()
        record.symlink_to(record)  # opening it fails

    with pytest.raises(GiveUp, match="1 key could not"):
        convert(drives)

    assert service.describe()["state"] == "converting"


def test_the_way_back_does_not_end_if_the_copies_cannot_fit(switch, monkeypatch):
    switch()
    monkeypatch.setattr(service, "_FREE_BYTES", "SELECT 1000000")

    with pytest.raises(InvalidRequest, match="would not fit"):
        service.convert(actor="test")
    assert service.describe()["state"] == "serving"

    statements.changed("UPDATE version SET size = 1 WHERE key LIKE %s", "%.txt")  # compressed
    service.convert(actor="test")
    assert service.describe()["state"] == "converting"


def test_another_volume_at_the_same_paths_is_not_converted(switch, drives):
    switch()
    MinioVolume.objects.update(id="0" * 32)
    before = sorted(drives[0].rglob("*"))

    with pytest.raises(NotYet, match="another MinIO"):
        convert(drives)

    assert sorted(drives[0].rglob("*")) == before


def test_a_drive_that_hangs_within_a_round_does_not_keep_the_job(switch, drives, monkeypatch):
    hangs, returns = threading.Event(), threading.Event()

    def files(key):
        hangs.set()
        returns.wait(60)
        raise OSError

    switch()
    with monkeypatch.context() as patch, deadline.cut_short_when(hangs.is_set):
        patch.setattr(Key, "files", files)
        with pytest.raises(NotYet, match="drive of MinIO"):
            convert(drives)
    returns.set()

    assert convert(drives) == {"sse-c"}


def test_a_lost_volume_is_converted_once_no_version_needs_it(switch, drives):
    switch()
    start = {"say": print, "progress": print}
    Start(drives=[], **start).run()
    with pytest.raises(InvalidRequest, match="cannot be converted"):
        service.convert(actor="test")
    silently("DELETE FROM version WHERE tiering ? 'source'")

    assert "blocks" in convert(drives)

    assert service.describe()["state"] == "converted"
    assert not codes() & {"minio-drives", "minio-converting"}
    Start(drives=drives, **start).run()
    assert "minio-converting" in codes()
