"""Batches of items, and jobs over a prefix."""

import asyncio
from contextvars import ContextVar
from types import SimpleNamespace
from unittest.mock import AsyncMock

import orjson
import pytest

from buckets import control
from objects.metadata.commits import Commits
from objects.models import Version
from objects.services import other_cells
from objstore_core.jobs.models import Job
from objstore_core.tenants.models import ApiToken
from objstore_features.namespace import remote_objects
from objstore_features.namespace.transport import calls
from tests.support.in_process.objects import allow, contents, put
from workers.handlers.versions import batch as worker
from workers.runtime.runner import run_job


def run(api, operation, items, **options):
    body = {"operation": operation, "operations": items, "options": options}
    results = api.post("/batch", body, expect=200).json()["results"]
    return [row["error"]["code"] if row["error"] else row["status"] for row in results]


def renames(bucket, keys):
    return [{"bucket": bucket, "key": key, "dest_key": f"new/{key}"} for key in keys]


def start(api, operation, bucket, prefix, **more):
    body = {"operation": operation, "bucket": bucket, "prefix": prefix, **more}
    return api.post("batch", body, expect=202).json()["id"]


def before_commit(monkeypatch, interfere):
    waiting = [interfere]

    def delayed(original):
        async def commit(*args):
            if waiting:
                await waiting.pop()()
            return await original(*args)

        return commit

    for name in ("commit_all", "commit_renames"):
        monkeypatch.setattr(Commits, name, delayed(getattr(Commits, name)))


def test_items_fail_alone_unless_the_batch_is_atomic(api, other, bucket):
    foreign = other.new_bucket()
    put(other, foreign, "c")
    put(api, bucket, "a")
    items = [*renames(bucket, "ab"), {"bucket": foreign, "key": "c", "dest_bucket": bucket}]

    assert run(api, "move", items, dry_run=True) == ["planned", "NoSuchKey", "AccessDenied"]
    assert run(api, "move", items, atomic=True) == ["aborted", "NoSuchKey", "AccessDenied"]
    assert contents(api, bucket) == {"a": "a"}
    assert run(api, "move", items) == ["succeeded", "NoSuchKey", "AccessDenied"]
    assert contents(api, bucket) == {"new/a": "a"}


def test_a_full_batch_commits_atomically(api, bucket):
    put(api, bucket, "a")
    keys = [str(number) for number in range(1000)]
    copies = [{"bucket": bucket, "key": "a", "dest_key": key} for key in keys]

    assert set(run(api, "copy", copies, atomic=True)) == {"succeeded"}
    assert set(run(api, "move", renames(bucket, keys), atomic=True)) == {"succeeded"}
    assert Version.objects.filter(bucket__name=bucket).count() == 1001
    assert api.s3("GET", f"/{bucket}/new/999").body == b"a"


@pytest.mark.parametrize("versioning", ["", "Enabled"])
@pytest.mark.parametrize("keys", ["b", "ab"])
def test_a_move_keeps_a_source_that_was_overwritten(api, monkeypatch, versioning, keys):
    bucket = api.new_bucket(versioning)
    put(api, bucket, "a")
    put(api, bucket, "b")
    before_commit(monkeypatch, lambda: asyncio.to_thread(put, api, bucket, "b", "newer"))

    outcomes = run(api, "move", renames(bucket, keys), atomic=len(keys) > 1)
    assert outcomes[-1] == "PreconditionFailed"
    assert contents(api, bucket) == {"a": "a", "b": "newer"}


def test_a_revocation_before_the_commit_counts(site, api, bucket, monkeypatch):
    put(api, bucket, "a")
    token = ApiToken.objects.filter(pk=api.token.pk)
    before_commit(monkeypatch, lambda: site.store.control(token.update, revoked=True))

    assert run(api, "move", renames(bucket, "a")) == ["InvalidAccessKeyId"]
    assert contents(api, bucket) == {"a": "a"}


def test_a_move_needs_every_permission_of_its_steps(api, bucket):
    put(api, bucket, "a", tagging="kind=x")
    needed = {"GetObject", "GetObjectTagging", "PutObject", "PutObjectTagging", "DeleteObject"}
    for lacking in needed:
        user = api.new_user(allow(*needed - {lacking}))
        assert run(user, "move", renames(bucket, "a")) == ["AccessDenied"], lacking
    assert run(api.new_user(allow(*needed)), "move", renames(bucket, "a")) == ["succeeded"]


def test_a_move_adopts_the_destinations_storage_policy(api, bucket, versioned):
    control.set_durability(control.get(versioned).id, storage_policy="ec-4-2")
    put(api, bucket, "a")
    items = [{"bucket": bucket, "key": key, "dest_bucket": versioned} for key in "ab"]

    assert run(api, "move", items, atomic=True)[0] == "InvalidRequest"
    assert run(api, "move", items)[0] == "succeeded"
    assert (contents(api, bucket), contents(api, versioned)) == ({}, {"a": "a"})
    assert Version.objects.get(bucket__name=versioned).storage_policy == "ec-4-2"


def test_a_delete_makes_a_marker_or_removes_a_version(api, versioned):
    item = {"bucket": versioned, "key": "a"}
    first = put(api, versioned, "a")

    assert run(api, "delete", [item, item | {"version_id": first}]) == ["succeeded"] * 2
    assert Version.objects.get(bucket__name=versioned).is_marker


def test_ambiguous_requests_change_nothing(api, bucket):
    put(api, bucket, "a")
    for field, body in (
        ("operations", {"operations": renames(bucket, ["a", "new/a"])}),
        ("operations", {"operations": renames(bucket, map(str, range(1001)))}),
        ("operations", {"bucket": bucket}),
        ("prefix", {"operations": renames(bucket, "a"), "prefix": ""}),
        ("dest_prefix", {"bucket": bucket, "prefix": "a", "dest_prefix": "a/b"}),
        ("options.atomic", {"bucket": bucket, "prefix": "", "options": {"atomic": True}}),
    ):
        refused = api.post("batch", {"operation": "move", **body}, expect=400).json()
        assert refused["errors"][0]["field"] == field
    assert run(api, "move", [{"bucket": bucket, "key": "a"}]) == ["InvalidArgument"]
    assert contents(api, bucket) == {"a": "a"}


def test_a_job_has_its_requesters_rights_and_spares_later_writes(api, other, bucket):
    for key in ("p/a", "p/kept", "p/rewritten", "q"):
        put(api, bucket, key)
    user = api.new_user(allow("*"), allow("DeleteObject", resource="*/kept", Effect="Deny"))
    job = start(user, "delete", bucket, "p/")
    put(api, bucket, "p/rewritten")
    other.delete(f"batch/{job}", expect=404)
    run_job(job)

    status = user.get(f"batch/{job}").json()
    assert (status["state"], status["succeeded"], status["failed"]) == ("done", 1, 1)
    assert status["failures"][0]["key"] == "p/kept"
    assert contents(api, bucket).keys() == {"p/kept", "p/rewritten", "q"}


def test_a_job_resumes_after_any_step_and_may_run_twice(api, bucket, monkeypatch):
    monkeypatch.setattr(worker, "PAGE_KEYS", 1)
    for key in "abc":
        put(api, bucket, f"p/{key}", key)
    job = Job.objects.get(pk=start(api, "move", bucket, "p/", dest_prefix="q/"))
    context, cursor = SimpleNamespace(detail=job.detail, job_id=job.id), None
    for _ in range(3):
        cursor = next(worker.batch("", cursor, context)).cursor

    assert (cursor["succeeded"], run_job(job.id)) == (3, "done")
    assert contents(api, bucket) == {f"q/{key}": key for key in "abc"}


def test_cancelling_or_revoking_stops_a_job(api, bucket):
    put(api, bucket, "a")
    cancelled, revoked = (start(api, "delete", bucket, "") for _ in range(2))
    assert api.delete(f"batch/{cancelled}").json()["state"] == "cancelled"
    ApiToken.objects.filter(pk=api.token.pk).update(revoked=True)

    assert (run_job(cancelled), run_job(revoked)) == ("not due", "gave up")
    assert contents(api, bucket) == {"a": "a"}


def test_a_read_only_token_cannot_queue_a_job(api, bucket):
    work = {"operation": "delete", "bucket": bucket, "prefix": ""}
    api.new_token(scopes=["read"]).post("batch", work, expect=403)


def test_a_guarded_copy_to_another_cell_keeps_what_arrived_since(site, api, bucket, monkeypatch):
    """One store plays both cells."""
    there, here = f"{bucket}-west", ContextVar("cell", default="east")
    api.put(f"buckets/{there}", {})
    homes = {bucket: "east", there: "west"}

    async def homes_elsewhere(store, names):
        return {name: homes[name] for name in names if homes[name] != here.get()}

    async def acall(_, cell, name, timeout_s=None, **arguments):
        async def serve():
            here.set(cell)
            sent = orjson.loads(orjson.dumps(arguments))
            return orjson.dumps(await calls.OPERATIONS[name](site.store, None, **sent))

        return orjson.loads(await asyncio.create_task(serve()))

    monkeypatch.setattr(other_cells, "homes_elsewhere", homes_elsewhere)
    monkeypatch.setattr(calls, "acall", acall)
    monkeypatch.setattr(
        calls,
        "request",
        lambda _, name, sent: calls.OPERATIONS[name](
            site.store, None, **orjson.loads(orjson.dumps(sent))
        ),
    )
    monkeypatch.setattr(remote_objects, "pool_of", lambda *_: None)
    for name in ("_membership", "_require_home"):
        monkeypatch.setattr(remote_objects, name, AsyncMock())
    for key in ("a/1", "a/2"):
        put(api, bucket, key, "copied")
    put(api, there, "a/1", "old")
    job = start(api, "copy", bucket, "a/", dest_bucket=there, dest_unmodified_since="2999-01-01")
    put(api, there, "a/2", "arrived")

    run_job(job)

    assert contents(api, there) == {"a/1": "copied", "a/2": "arrived"}
