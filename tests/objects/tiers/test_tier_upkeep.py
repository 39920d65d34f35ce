"""The trash, scrub and relocation of remote tiers, and the local copies of locked versions."""

import json
import shutil
import stat
from datetime import timedelta
from io import StringIO

import pytest
from django.contrib.auth.models import User
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db.models import F
from django.test import Client

from objects import blocking
from objects.models import RemoteCopy, Transfer
from objects.services.tiers import moves, relocation, report, upkeep
from objects.tiers import copies, read_lease, remote, stream
from objects.tiers.backends.filesystem import PrivateFileSystemStorage
from objstore_api.dashboard import attention
from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_site.hosts import redundancy
from tests.support.commands import run_json
from tests.support.in_process.tiered import (
    CONTENT,
    Tiered,
    collect,
    finish,
    mark_journaled,
    run_due,
    run_pass,
)
from tests.support.local_store import wait_for
from tests.support.work import perform
from workers.handlers.tiers.scrub_remote import scrub_remote

LOCAL = {"ec-6-3"}


@pytest.fixture
def tiered(api, tmp_path, monkeypatch):
    monkeypatch.setattr(remote, "CHUNK_BYTES", 500_000)
    made = Tiered(api, tmp_path / "tier")
    yield made
    made.forget()


@pytest.fixture
def locked(tiered, s3):
    """The same with object lock and read-through."""
    s3.put_bucket_versioning(Bucket=tiered.bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(
        Bucket=tiered.bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
    )
    run_json("tier", "set", tiered.cold, "--read-through")
    tiered.hold = lambda key, status="ON": s3.put_object_legal_hold(
        Bucket=tiered.bucket, Key=key, LegalHold={"Status": status}
    )
    return tiered


def gauge(metric, tiered):
    report.measure()
    return metric.values[(tiered.cold,)]


def scheduled_scrub(tiered):
    perform(scrub_remote, tiered.cold)


def verify(*options):
    """The document of `cluster verify`, and its exit status."""
    out = StringIO()
    try:
        call_command("cluster", "verify", "--json", *options, stdout=out)
    except CommandError as error:
        return json.loads(out.getvalue()), error.returncode
    return json.loads(out.getvalue()), 0


def test_blobs_stay_for_the_trash_period_unless_space_is_reclaimed(tiered):
    for key in "ab":
        tiered.archive(key, b"x")
    tiered.s3("DELETE", "a", expect=204)
    collect(trash_s=3600)
    assert len(tiered.blobs()) == 2
    RemoteCopy.objects.update(changed=F("changed") - timedelta(hours=2))
    collect(trash_s=3600)
    assert len(tiered.blobs()) == 1

    tiered.s3("DELETE", "b", expect=204)
    mark_journaled()
    with override(jobs={"grace_s": 0.0}):
        copies.empty_trash()
        run_due(Job.objects.get(family="collect_remote", subject=tiered.cold))
    assert tiered.blobs() == []


def test_reclaiming_waits_for_a_stalled_download_and_then_deletes_its_blobs(tiered, monkeypatch):
    async def begin(store):
        download = stream._RemoteStream(store, copy.id, 0, copy.size)
        return download, await download.next()

    async def read_rest(store):
        pieces = []
        while piece := await download.next():
            pieces.append(piece)
        await download.close()
        return b"".join(pieces)

    monkeypatch.setattr(read_lease, "RENEW_EVERY_S", 0.02)
    tiered.archive("read", CONTENT)
    copy, blobs = RemoteCopy.objects.get(tier=tiered.cold), tiered.blobs()
    tiered.archive("unread", b"x")
    download, first = blocking.call(begin)
    for key in ("read", "unread"):
        tiered.s3("DELETE", key, expect=204)
    mark_journaled()
    leased = RemoteCopy.objects.filter(id=copy.id, checked__gt=F("changed"))
    wait_for(leased.exists, "the lease")
    lane = Job.objects.filter(family="collect_remote", subject=tiered.cold)

    def expire_and_collect():
        leased.update(checked=F("changed"))
        run_due(lane.get())
        return not tiered.blobs()

    with override(jobs={"grace_s": 0.0}):
        copies.empty_trash()
        run_due(lane.get())
        assert tiered.blobs() == blobs
        assert first + blocking.call(read_rest) == CONTENT
        wait_for(expire_and_collect, "the deletion")
    assert not lane.exists()


def test_a_delete_that_did_nothing_is_reported_and_holds_back_no_other(tiered, monkeypatch):
    tiered.archive("stuck", b"x")
    (stuck,) = tiered.blobs()
    tiered.archive("other", b"x")
    for key in ("stuck", "other"):
        tiered.s3("DELETE", key, expect=204)
    delete = PrivateFileSystemStorage.delete
    with monkeypatch.context() as patch:
        patch.setattr(
            PrivateFileSystemStorage, "delete", lambda s, n: stuck.name in n or delete(s, n)
        )
        assert "is still there" in collect()

    assert (tiered.blobs(), gauge(metrics.tier_undeleted, tiered)) == ([stuck], 1)
    assert [one["kind"] for one in run_json("tier", "problems")] == ["undeleted"]
    assert (collect(), tiered.blobs()) == ("", [])


def test_files_are_private_and_scrub_makes_older_ones_so(tiered):
    def modes():
        paths = (blob, blob.parent, tiered.path / f"objstore-tier-{tiered.cold}")
        return [stat.S_IMODE(path.stat().st_mode) for path in paths]

    tiered.archive("a", b"x")
    (blob,) = tiered.blobs()
    assert modes() == [0o600, 0o700, 0o600]
    blob.chmod(0o644)
    blob.parent.chmod(0o755)
    finish("scrub_remote")
    assert modes() == [0o600, 0o700, 0o600]


def test_scrub_finds_damage_when_a_copy_is_due_and_clears_it_when_it_is_mended(tiered):
    tiered.archive("a")
    blob = tiered.blobs()[1]
    content = blob.read_bytes()
    blob.write_bytes(content[:-1] + b"!")
    scheduled_scrub(tiered)
    assert gauge(metrics.tier_damaged, tiered) == 0

    RemoteCopy.objects.update(changed=F("changed") - timedelta(days=31))
    assert gauge(metrics.tier_overdue, tiered) == 1
    scheduled_scrub(tiered)

    assert (gauge(metrics.tier_damaged, tiered), gauge(metrics.tier_overdue, tiered)) == (1, 0)
    (problem,) = run_json("tier", "problems")
    assert (problem["kind"], problem["bucket"], problem["key"]) == ("damaged", tiered.bucket, "a")
    assert "checksum" in problem["error"]
    assert any(tiered.cold in one.problem for one in redundancy.check(config()))
    assert any("remote tier" in one.text for one in attention.health(None).findings)
    blob.write_bytes(content)
    upkeep.request_scrub(tiered.versions.get().id)
    scheduled_scrub(tiered)
    assert run_json("tier", "problems") == []


def test_an_unmounted_tier_is_not_taken_for_damage(tiered):
    tiered.archive("a", b"x")
    tiered.path.rename(tiered.path.with_name("away"))

    assert "FileNotFound" in run_pass("scrub_remote")
    found, status = verify("--tier", tiered.cold)

    assert (status, found["whole"], list(found["remote"]["unreachable"])) == (
        3,
        False,
        [tiered.cold],
    )
    assert run_json("tier", "problems") == []


def test_verify_names_damaged_copies_and_has_those_on_the_drives_repaired(tiered):
    for key in ("lost", "restored"):
        tiered.archive(key, key.encode())
    tiered.restore("restored")
    finish("restore")
    assert verify("--tier", tiered.cold.lower())[1] == 0
    for blob in tiered.blobs():
        blob.unlink()
    assert verify("--tier", tiered.cold, "--no-repair")[0]["remote"]["repairs_queued"] == 0

    found, status = verify("--tier", tiered.cold)

    repairs = {one["key"]: one["repair_queued"] for one in found["remote"]["findings"]}
    assert (status, repairs) == (3, {"lost": False, "restored": True})
    finish("transition")
    assert [one["key"] for one in verify("--tier", tiered.cold)[0]["remote"]["findings"]] == [
        "lost"
    ]
    assert tiered.s3("GET", "restored").body == b"restored"
    with pytest.raises(CommandError, match="no remote tier"):
        run_json("cluster", "verify", "--tier", tiered.warm)


@pytest.mark.parametrize("step_chunks", [1, 8])
def test_an_expired_restore_is_dropped_once_all_blobs_were_found(tiered, monkeypatch, step_chunks):
    tiered.archive("a")
    tiered.restore("a")
    finish("restore")
    tiered.versions.update(tiering=tiered.versions.get().tiering | {"restored_until": 1})
    monkeypatch.setattr(moves, "STEP_CHUNKS", step_chunks)
    monkeypatch.setattr(copies, "STEP_S", 0)

    finish("restore")

    assert (tiered.policies("a"), Transfer.objects.count()) == (set(), 0)


@pytest.mark.parametrize(("lost", "step_chunks"), [(0, 8), (1, 8), (1, 1), (2, 2)])
def test_an_expired_restore_does_not_drop_the_last_copy(tiered, monkeypatch, lost, step_chunks):
    monkeypatch.setattr(moves, "STEP_CHUNKS", step_chunks)
    tiered.archive("a")
    tiered.restore("a")
    finish("restore")
    tiered.blobs()[lost].unlink()
    tiered.versions.update(tiering=tiered.versions.get().tiering | {"restored_until": 1})

    finish("restore")
    tiered.s3("GET", "a", expect=403)
    assert tiered.policies("a") == LOCAL

    for _ in range(2):
        scheduled_scrub(tiered)
        finish("transition")
    assert (tiered.policies("a"), run_json("tier", "problems")) == (set(), [])
    run_json("tier", "set", tiered.cold, "--read-through")
    assert tiered.s3("GET", "a").body == CONTENT


def test_a_new_location_must_hold_every_blob(tiered, operator, tmp_path, monkeypatch):
    monkeypatch.setattr(relocation, "SAMPLE_BLOBS", 1)
    tiered.archive("a")
    tiered.archive("b", b"x")
    new = shutil.copytree(tiered.path, tmp_path / "new")
    url, change = f"storage-classes/{tiered.cold}", {"options": {"location": str(new)}}
    for blob in new.glob("??/*"):
        content = blob.read_bytes()
        blob.write_bytes(content[:-1])
        assert blob.name in operator.patch(url, change, expect=400).text
        blob.unlink()
        assert blob.name in operator.patch(url, change, expect=400).text
        blob.write_bytes(content)

    operator.patch(url, change | {"read_through": True}, expect=200)

    shutil.rmtree(tiered.path)
    assert tiered.s3("GET", "a").body == CONTENT


def test_data_that_arrives_during_a_relocation_is_not_left_behind(tiered, tmp_path, monkeypatch):
    tiered.archive("a", b"x")
    change = ("tier", "set", tiered.cold, f"--option=location={tmp_path / 'new'}")
    shutil.copytree(tiered.path, tmp_path / "new")
    prove = relocation.prove
    with monkeypatch.context() as patch:
        patch.setattr(
            relocation, "prove", lambda *a, **k: (prove(*a, **k), tiered.archive("b", b"y"))[0]
        )
        with pytest.raises(CommandError, match="missing or incomplete"):
            run_json(*change)

    shutil.copytree(tiered.path, tmp_path / "new", dirs_exist_ok=True)
    tiered.put("c", tiered.cold, b"z")
    found = tiered.look("c")
    copy = blocking.call(copies.write_step, found, tiered.cold)
    run_json(*change)
    late = moves.Placement(tiered.cold, "ec-6-3", moves.Tiering(copy=str(copy.id)))
    assert not blocking.call(moves.commit, found, late, None, drops_local=True)


def test_another_path_to_the_same_files_is_accepted_while_data_arrives(
    tiered, tmp_path, monkeypatch
):
    (tmp_path / "alias").symlink_to(tiered.path)
    prove = relocation.prove
    monkeypatch.setattr(
        relocation, "prove", lambda *a, **k: (prove(*a, **k), tiered.archive("a", b"x"))[0]
    )

    run_json(
        "tier", "set", tiered.cold, f"--option=location={tmp_path / 'alias'}", "--read-through"
    )

    assert tiered.s3("GET", "a").body == b"x"


def test_a_tier_stays_where_it_is_while_the_database_may_lack_commits(tiered, tmp_path):
    move = ("tier", "set", tiered.cold, f"--option=location={tmp_path / 'new'}")
    statements.changed("SET objstore.awaited_members = 'c'")
    try:
        for change in (move, ("tier", "remove", tiered.cold)):
            with pytest.raises(CommandError, match=r"does not list yet.*started without c"):
                run_json(*change)
        run_json("tier", "set", tiered.cold, f"--option=location={tiered.path}")
    finally:
        statements.changed("RESET objstore.awaited_members")

    run_json(*move)


def test_a_locked_version_survives_the_loss_of_its_tier(locked, s3):
    until = clock.now() + timedelta(days=1)
    retention = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
    s3.put_object(Bucket=locked.bucket, Key="a", Body=CONTENT, **retention)
    locked.move_all(locked.cold)
    scheduled_scrub(locked)
    assert (locked.versions.get().storage_class, len(locked.blobs())) == (locked.cold, 3)
    assert dict(locked.s3("GET", "a").headers)[b"x-objstore-durability"] != b"remote"

    shutil.rmtree(locked.path)
    assert locked.s3("GET", "a").body == CONTENT

    change = ("tier", "set", locked.cold, f"--option=location={locked.path}")
    with pytest.raises(CommandError, match="existing data"):
        run_json(*change)
    run_json(*change, "--accept-missing")
    assert run_due(Job.objects.get(family="scrub_remote", subject=locked.cold)) == "done"
    finish("transition")
    assert (verify("--tier", locked.cold)[1], locked.policies("a")) == (0, LOCAL)


def test_a_kept_copy_is_archived_for_clients_and_restored_at_once(locked):
    locked.put("a", locked.cold, b"x")
    locked.hold("a")
    finish("transition")
    run_json("tier", "set", locked.cold, "--no-read-through")
    locked.s3("GET", "a", expect=403)

    locked.restore("a")
    assert locked.s3("GET", "a").body == b"x"

    locked.versions.update(tiering=locked.versions.get().tiering | {"restored_until": 1})
    finish("restore")
    locked.s3("GET", "a", expect=403)
    run_json("tier", "reencode", locked.bucket, "--storage-policy", "rep-3")
    assert blocking.call(moves.reencode, locked.look("a"))
    assert locked.policies("a") == {"rep-3"}


def test_a_hold_placed_during_or_after_the_move_counts(locked):
    locked.archive("after")
    locked.put("during", locked.cold, b"x")
    found = locked.look("during")
    for key in ("after", "during"):
        locked.hold(key)
    assert blocking.call(moves.transition, found)
    assert (locked.policies("during"), gauge(metrics.tier_unprotected, locked)) == (LOCAL, 1)
    blobs = locked.blobs()

    finish("transition")

    assert (locked.policies("after"), gauge(metrics.tier_unprotected, locked)) == (LOCAL, 0)
    assert (locked.blobs(), locked.events()) == (blobs, [])


def test_a_locked_version_that_an_earlier_release_moved_is_fetched(locked):
    for key in ("held", "free"):
        locked.archive(key, b"x")
    locked.hold("held")
    RemoteCopy.objects.update(local_copy="", locked_until=None)

    finish("transition")

    assert (locked.policies("held"), locked.policies("free")) == (LOCAL, set())


def test_the_local_copy_goes_after_the_lock_once_the_remote_one_is_verified(locked, s3):
    until = {"Mode": "GOVERNANCE", "RetainUntilDate": clock.now() + timedelta(days=1)}
    for key in ("damaged", "expired", "held", "released"):
        locked.put(key, locked.cold, key.encode())
        if key == "expired":
            s3.put_object_retention(Bucket=locked.bucket, Key=key, Retention=until)
        else:
            locked.hold(key)
    finish("transition")
    for key in ("damaged", "released"):
        locked.hold(key, "OFF")
    statements.changed(
        "SET objstore.bypass_governance = 'on';"
        " UPDATE version SET lock_until = now() WHERE key = 'expired';"
        " RESET objstore.bypass_governance"
    )
    next(blob for blob in locked.blobs() if blob.read_bytes().endswith(b"damaged")).unlink()

    scheduled_scrub(locked)

    assert [one.key for one in locked.versions if locked.policies(one.key)] == ["damaged", "held"]


def test_an_immutable_tier_needs_no_local_copy_until_that_is_withdrawn(locked, operator):
    locked.put("before", locked.cold, b"x")
    locked.hold("before")
    finish("transition")
    url = f"storage-classes/{locked.cold}"
    assert operator.patch(url, {"immutable": True}, expect=200).json()["immutable"] is True
    operator.patch(f"storage-classes/{locked.warm}", {"immutable": True}, expect=400)
    run_due(Job.objects.get(family="scrub_remote", subject=locked.cold))
    locked.put("after", locked.cold, b"x")
    locked.hold("after")
    finish("transition", "transition")
    assert locked.policies("before") == locked.policies("after") == set()

    admin = Client()
    admin.force_login(User.objects.create_superuser(random_hex(8)))
    action = {"action": "withdraw_immutable", "_selected_action": [locked.cold, locked.warm]}
    assert admin.post("/admin/buckets/storageclass/", action).status_code == 302
    finish("transition")

    assert locked.policies("before") == locked.policies("after") == LOCAL


def test_a_locked_version_is_fetched_before_it_leaves_an_immutable_tier(locked, tmp_path):
    run_json("tier", "set", locked.cold, "--immutable")
    locked.archive("a", b"x")
    locked.hold("a")
    colder = locked.add_remote(f"d{random_hex(8)}", tmp_path / "colder")

    locked.move_all(colder)
    finish("transition")

    assert (locked.versions.get().storage_class, locked.policies("a")) == (colder, LOCAL)
