"""Large moves in resumable steps, and tiers and versions that fail alone."""

import asyncio
import threading

import pytest
from django.core.files.storage import FileSystemStorage, Storage
from django.db.models.functions import Now

from objects import blocking
from objects.models import Extent, RemoteCopy, Transfer
from objects.services.tiers import moves, report
from objects.tiers import copies, remote
from objects.tiers.registered import open_tier
from objstore_core.base.io import bridge, deadline
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES, REENCODE, TRANSITION
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from tests.support.commands import run_json
from tests.support.in_process.tiered import CONTENT, Tiered, collect, finish, run_due, run_pass
from tests.support.work import Claim, perform
from workers.handlers.tiers.reencode import reencode
from workers.handlers.tiers.restore import restore
from workers.handlers.tiers.transition import transition
from workers.runtime import stopping

CHUNK = 200_000
CHUNKS = len(CONTENT) // CHUNK


@pytest.fixture
def tiered(api, tmp_path, monkeypatch):
    monkeypatch.setattr(remote, "CHUNK_BYTES", CHUNK)
    monkeypatch.setattr(copies, "STEP_S", 0)
    made = Tiered(api, tmp_path / "tier")
    yield made
    made.forget()


@pytest.fixture
def calls(monkeypatch):
    """The numbers of the blobs that were written and read."""
    seen = {"put": [], "get": []}

    def watch(method):
        real = getattr(remote.RemoteTier, method)

        async def spy(tier, name, *rest):
            seen[method].append(int(name.rpartition("-")[2]))
            return await real(tier, name, *rest)

        monkeypatch.setattr(remote.RemoteTier, method, spy)

    for method in seen:
        watch(method)
    return seen


def killed_after(steps, handler, subject):
    """Run so many steps, and lose the job's cursor."""
    running = handler(subject, None, Claim())
    for _ in range(steps):
        next(running)


def test_an_upload_goes_on_where_a_killed_worker_left_it(tiered, calls):
    tiered.put("large", tiered.cold)
    killed_after(3, transition, f"local>{tiered.cold}")
    assert calls["put"] == [0, 1]
    copy = RemoteCopy.objects.get()
    (tiered.path / remote.blob_name(copy.id, 2)).write_bytes(b"torn" * CHUNK)
    statements.changed("UPDATE remote_copy SET changed = now() - interval '2 days'")
    collect()

    finish("transition")

    assert calls["put"] == list(range(CHUNKS))
    assert (len(tiered.blobs()), tiered.policies("large")) == (CHUNKS, set())
    assert not Transfer.objects.exists()
    run_json("tier", "set", tiered.cold, "--read-through")
    assert tiered.s3("GET", "large").body == CONTENT


def test_an_upload_starts_again_if_its_first_blobs_have_gone(tiered):
    tiered.put("large", tiered.cold)
    killed_after(3, transition, f"local>{tiered.cold}")
    for blob in tiered.blobs():
        blob.unlink()

    finish("transition")

    run_json("tier", "set", tiered.cold, "--read-through")
    assert (tiered.policies("large"), tiered.s3("GET", "large").body) == (set(), CONTENT)


class WriteOnce(Storage):
    """A backend of an operator's own, which never overwrites."""

    def __init__(self, location):
        files = FileSystemStorage(location)
        self._open, self._save = files._open, files._save
        self.exists, self.delete, self.size = files.exists, files.delete, files.size


def test_a_torn_blob_that_cannot_be_overwritten_does_not_stop_the_move(tiered, tmp_path):
    tiered.path = tmp_path / "once"
    backend = (f"--backend={__name__}.WriteOnce", f"--option=location={tiered.path}")
    name = run_json("tier", "add", f"w{tiered.cold}", *backend, "--read-through")["name"]
    tiered.put("large", name)
    killed_after(2, transition, f"local>{name}")
    (tiered.path / remote.blob_name(RemoteCopy.objects.get().id, 1)).write_bytes(b"torn")

    assert ["checksum" in run_pass("transition") for _ in range(4)] == [True, True, True, False]

    collect()
    assert (len(tiered.blobs()), tiered.s3("GET", "large").body) == (CHUNKS, CONTENT)


def test_a_restore_goes_on_where_a_killed_worker_left_it(tiered, calls):
    tiered.archive("large")
    tiered.restore("large")
    killed_after(3, restore, tiered.cold)
    assert calls["get"] == [0, 1]
    assert tiered.policies("large") == set()
    tiered.s3("GET", "large", expect=403)
    collect()

    finish("restore")

    assert calls["get"] == list(range(CHUNKS))
    assert tiered.s3("GET", "large").body == CONTENT
    assert tiered.events()[-1] == "s3:ObjectRestore:Completed"


def test_what_an_unfinished_move_wrote_is_freed_when_its_object_is_deleted(tiered):
    tiered.archive("down")
    tiered.restore("down")
    killed_after(3, restore, tiered.cold)
    tiered.put("up", tiered.cold)
    killed_after(3, transition, f"local>{tiered.cold}")
    staged = Extent.objects.filter(version_id=Transfer.objects.get(key="down").id)
    assert staged.count() == 2

    for key in ("down", "up"):
        tiered.s3("DELETE", key, expect=204)
    collect()

    assert (staged.count(), tiered.blobs(), Transfer.objects.count()) == (0, [], 0)


def test_small_objects_overtake_a_large_one(tiered):
    tiered.put("a-large", tiered.cold)
    lane = transition(f"local>{tiered.cold}", None, Claim())
    next(lane)
    for key in ("0-before", "z-after"):
        tiered.put(key, tiered.cold, b"small")

    while tiered.policies("0-before") or tiered.policies("z-after"):
        next(lane)

    assert tiered.policies("a-large") == {"ec-6-3"}
    list(lane)
    assert tiered.policies("a-large") == set()


def test_a_failing_version_is_named_and_holds_back_no_other(tiered, operator):
    tiered.archive("bad", b"x")
    (blob,) = tiered.blobs()
    content = blob.read_bytes()
    blob.unlink()
    tiered.archive("good", b"y")
    for key in ("bad", "good"):
        tiered.restore(key)

    assert f"Could not move {tiered.bucket}/bad" in run_pass("restore")

    assert tiered.s3("GET", "good").body == b"y"
    assert not Job.objects.filter(family="restore", subject=tiered.cold).exists()
    (problem,) = operator.get("tier-problems", expect=200).json()["results"]
    assert (problem["kind"], problem["key"]) == ("restore", "bad")
    report.measure()
    assert metrics.tier_failing_moves.values[("restore",)] == 1

    blob.write_bytes(content)
    perform(restore, tiered.cold)
    tiered.s3("GET", "bad", expect=403)  # it is backing off
    Transfer.objects.update(retry_at=Now())
    perform(restore, tiered.cold)
    assert (tiered.s3("GET", "bad").body, run_json("tier", "problems")) == (b"x", [])


@pytest.fixture
def silence(tiered, monkeypatch):
    """Makes every call to `tiered.cold` hang. It gives the list of those calls."""
    release, hung, real = threading.Event(), [], remote.deadline.acall

    async def acall(destination, function, *, timeout_s):
        if tiered.cold not in destination:
            return await real(destination, function, timeout_s=timeout_s)
        hung.append(destination)
        return await real(destination, release.wait, timeout_s=0.05)

    yield lambda: monkeypatch.setattr(remote.deadline, "acall", acall) or hung
    release.set()


def test_a_silent_tier_holds_up_no_other_tier(tiered, tmp_path, silence):
    other = tiered.add_remote(f"o{tiered.cold[1:]}", tmp_path / "other")
    for tier in (tiered.cold, other):
        for key in ("deleted", "restored"):
            tiered.put(f"{tier}-{key}", tier, b"x")
    finish("transition")
    for tier in (tiered.cold, other):
        tiered.s3("DELETE", f"{tier}-deleted", expect=204)
        tiered.restore(f"{tier}-restored")
        tiered.put(f"{tier}-new", tier, b"x")
    silence()

    errors = [run_pass("transition"), run_pass("restore"), collect(), run_pass("scrub_remote")]

    assert all("did not answer" in error and other not in error for error in errors), errors
    assert tiered.policies(f"{other}-new") == set()
    assert tiered.s3("GET", f"{other}-restored").body == b"x"
    assert len(list((tmp_path / "other").glob("??/*"))) == 2
    # The schedule does not cut the silent tier's back-off short.
    lane = Job.objects.get(family=TRANSITION.name, subject=f"local>{tiered.cold}")
    perform(transition)
    assert Job.objects.get(id=lane.id).run_at == lane.run_at


def test_a_lane_that_has_used_up_its_attempts_starts_again(tiered):
    tiered.put("a", tiered.cold, b"x")
    Job.objects.filter(family=TRANSITION.name).delete()
    perform(transition)
    lanes = Job.objects.filter(family=TRANSITION.name)
    lanes.update(state="failed", attempts=5)
    perform(transition)
    assert lanes.get().state == "failed"

    statements.changed("UPDATE job SET changed = now() - interval '2 min'")
    perform(transition)

    assert (run_due(lanes.get()), tiered.policies("a")) == ("done", set())


@pytest.mark.parametrize("family", ["transition", "restore", "collect_remote"])
def test_a_pass_that_an_earlier_release_began_is_finished(tiered, family):
    moving = {"after": ["0" * 32, "k", -1], "done": 1, "total": 2, "error": "", "failures": {}}
    run_json("jobs", "run", family)
    job = Job.objects.filter(family=family, key="")
    job.update(cursor=[1, "0" * 32, []] if family == "collect_remote" else moving, detail={})

    while job.exists():
        assert run_due(job.get()) == "done"


def test_reencoding_goes_in_steps_and_never_calls_a_tier(tiered, site, silence, monkeypatch):
    monkeypatch.setattr(moves, "STEP_CHUNKS", 2)
    tiered.archive("archived", b"x")
    tiered.archive("restored")
    tiered.restore("restored")
    finish("restore")
    hung = silence()
    run_json("tier", "reencode", tiered.bucket, "--storage-policy", "rep-3")

    assert len(list(reencode(tiered.bucket, None, Claim()))) > 2
    assert (tiered.policies("restored"), tiered.s3("GET", "restored").body) == ({"rep-3"}, CONTENT)

    run_json("tier", "reencode", tiered.bucket, "--storage-policy", "rep-2")
    monkeypatch.setattr(site.store.segments, "_bytes", {})
    with pytest.raises(Exception, match=f"Could not move {tiered.bucket}/restored"):
        perform(reencode, tiered.bucket)
    assert (hung, REENCODE.external) == ([], False)


def test_a_restore_is_not_recorded_without_its_data(tiered):
    tiered.archive("a", b"x")
    found = tiered.look("a")
    placement = moves.placement_of(found.version)
    restored = placement._replace(tiering=placement.tiering.restored_for(1))

    assert not blocking.call(moves.commit, found, restored, None)


@pytest.mark.parametrize("only", ["", " from ec-6-3"])
def test_a_reencoding_keeps_its_progress_while_its_job_exists(tiered, monkeypatch, only):
    monkeypatch.setattr(moves, "STEP_CHUNKS", 2)
    tiered.put("a")
    run_json("tier", "reencode", tiered.bucket, "--storage-policy", "rep-3")
    jobs = Job.objects.filter(family=REENCODE.name)
    jobs.delete()
    enqueue(REENCODE, tiered.bucket + only)
    killed_after(1, reencode, tiered.bucket + only)

    collect()
    assert [one.done_bytes for one in Transfer.objects.all()] == [2 * CHUNK]

    jobs.delete()
    collect()
    assert not Transfer.objects.exists()


@pytest.mark.parametrize("family", ["transition", "restore", "scrub_remote"])
def test_a_stop_does_not_wait_for_a_tier_that_hangs_in_a_blob(tiered, monkeypatch, family):
    tiered.archive("old")
    tiered.restore("old")
    tiered.put("new", tiered.cold)
    subject = f"local>{tiered.cold}" if family == "transition" else tiered.cold
    enqueue(FAMILIES[family], subject, detail={"full": True})
    lane = Job.objects.filter(family=family, subject=subject)
    release, get = threading.Event(), remote._get

    def hang(storage, name):
        if "/" in name:
            stopping.request()
            release.wait()
        return get(storage, name)

    monkeypatch.setattr(remote, "_get", hang)
    monkeypatch.setattr(remote, "TIMEOUT_S", 30)
    try:
        assert run_due(lane.get()) in ("to be continued", "not yet")
    finally:
        stopping.withdraw()
        release.set()
    monkeypatch.setattr(remote, "_get", get)

    assert (lane.get().attempts, run_json("tier", "problems")) == (0, [])
    finish("transition", "restore", "scrub_remote")
    assert (tiered.policies("new"), tiered.s3("GET", "old").body) == (set(), CONTENT)


def test_a_tier_that_is_busy_with_transfers_does_not_count_as_down(tiered, monkeypatch):
    tier, release = blocking.call(open_tier, tiered.cold), threading.Event()
    monkeypatch.setattr(remote, "_put", lambda *_: release.wait())

    async def check_while_busy():
        puts = [asyncio.create_task(tier.put("a/b", b"")) for _ in range(deadline.MAX_THREADS)]
        await asyncio.sleep(0)
        try:
            await tier.check()
            return [one.done() for one in puts]
        finally:
            release.set()
            await asyncio.gather(*puts)

    assert not any(bridge.run(check_while_busy()))
