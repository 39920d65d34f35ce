"""Emptying a bucket as a job."""

from types import SimpleNamespace

import pytest

from objects.models import Upload, Version
from objstore_core.jobs.models import Job
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, contents, put
from workers.handlers.versions import batch as worker
from workers.runtime.runner import run_job


def start(api, bucket, **options):
    return api.post(f"buckets/{bucket}/empty", {"confirm": bucket, **options}, expect=202).json()[
        "id"
    ]


def finish(api, job):
    run_job(job)
    status = api.get(f"batch/{job}").json()
    return status["state"], status["succeeded"], status["failed"]


def begin_upload(api, bucket, key):
    api.post("uploads", {"bucket": bucket, "key": key, "total_size": 1}, expect=200)


@pytest.mark.parametrize("versioning", ["", "Enabled", "Suspended"])
def test_everything_goes_except_later_writes(api, versioning, monkeypatch):
    monkeypatch.setattr(worker, "PAGE_KEYS", 2)
    bucket = api.new_bucket(versioning)
    for key in "aaabc":
        put(api, bucket, key)
        begin_upload(api, bucket, key)
    api.delete(f"buckets/{bucket}/objects/b")
    counted = api.get(f"buckets/{bucket}/empty").json()
    assert (counted["objects"], counted["open_uploads"]) == (2, 5)
    job = start(api, bucket)
    put(api, bucket, "c", "later")
    begin_upload(api, bucket, "later")

    assert finish(api, job)[::2] == ("done", 0)
    assert contents(api, bucket) == {"c": "later"}
    assert Version.objects.filter(bucket__name=bucket).count() == 1
    assert Upload.objects.get(bucket__name=bucket).key == "later"


def test_no_step_uncovers_old_data_and_each_may_run_twice(api, versioned, monkeypatch):
    monkeypatch.setattr(worker, "PAGE_KEYS", 1)
    for key, body in (("a", "old"), ("a", "new"), ("b", "old")):
        put(api, versioned, key, body)
    api.delete(f"buckets/{versioned}/objects/b")
    job, cursor = Job.objects.get(pk=start(api, versioned)), None
    context = SimpleNamespace(detail=job.detail, job_id=job.id)
    while step := next(worker.batch("", cursor, context), None):
        assert "old" not in contents(api, versioned).values()
        next(worker.batch("", cursor, context))
        cursor = step.cursor
    api.delete(f"buckets/{versioned}", expect=204)


def test_locked_and_denied_versions_stay_and_are_reported(api, versioned):
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    for key in ("held", "governed", "denied", "free"):
        put(api, versioned, key)
    api.put(f"buckets/{versioned}/object-legal-hold/held", {"legal_hold": True}, expect=200)
    retention = {"mode": "GOVERNANCE", "retain_until": "2100-01-01"}
    api.put(f"buckets/{versioned}/object-retention/governed", retention, expect=200)
    api.delete(f"buckets/{versioned}/objects/held")
    user = api.new_user(allow("*"), allow("Delete*", resource="*/denied", Effect="Deny"))
    ui = logged_in(user)
    assert "1 version under a legal hold" in ui.get(f"/ui/buckets/{versioned}/empty/").text

    progress = ui.post(f"/ui/buckets/{versioned}/empty/", {"confirm": versioned})["Location"]
    run_job(progress.rpartition("=")[2])

    assert "1 deleted, 4 kept. The bucket is not empty" in ui.get(progress).text
    assert contents(api, versioned).keys() == {"governed", "denied"}
    assert finish(api, start(api, versioned, bypass_governance=True)) == ("done", 2, 2)


def test_it_needs_the_name_and_the_right(api, bucket):
    put(api, bucket, "a")
    url = f"/ui/buckets/{bucket}/empty/"
    api.post(f"buckets/{bucket}/empty", {"confirm": "yes"}, expect=400)
    assert "is-invalid" in logged_in(api).post(url, {"confirm": "yes"}).text
    assert logged_in(api.new_user(allow("List*"))).post(url, {"confirm": bucket}).status_code == 403
    assert not Job.objects.filter(key__startswith=bucket).exists()


def test_a_later_bucket_of_the_same_name_is_left_alone(api, bucket):
    job = start(api, bucket)
    api.delete(f"buckets/{bucket}", expect=204)
    api.put(f"buckets/{bucket}", expect=201)
    put(api, bucket, "a")
    assert finish(api, job) == ("failed", 0, 0)
    assert contents(api, bucket) == {"a": "a"}


@pytest.mark.parametrize("version_deletes", [False, True])
def test_the_page_says_what_happens_to_replicas(api, versioned, version_deletes):
    destination = f"arn:aws:s3:::{api.new_bucket('Enabled')}"
    rule = {"destination": destination, "version_deletes": version_deletes}
    api.put(f"buckets/{versioned}/replication", {"rules": [rule]}, expect=200)
    put(api, versioned, "a")
    url = f"/ui/buckets/{versioned}/empty/"
    page = logged_in(api).get(url).text
    assert (f"permanent deletes to {destination}" in page) == version_deletes
    assert "1 change has not been replicated" in page
    limited = logged_in(api.new_user(allow("ListBucket*", "DeleteObject*")))
    assert "may not read this bucket's replication rules" in limited.get(url).text
    api.delete(f"buckets/{versioned}/replication", expect=204)
