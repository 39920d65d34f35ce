"""A bucket with storage classes to move between."""

import json
import random

from django.db.models.functions import Now

from objects.metadata.found import Question
from objects.models import RemoteCopy, Transfer, Version
from objstore_core.base.config import override
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from objstore_core.django_helpers import statements
from objstore_core.jobs import passes
from objstore_core.jobs.models import FAILED, Job
from objstore_features.events.records import event_name
from storage_nodes.journal.changes import ObjectChange
from tests.support.commands import run_json
from tests.support.work import perform
from workers.handlers.versions.lifecycle import lifecycle
from workers.runtime.runner import run_job

CONTENT = random.Random(1).randbytes(1_200_000)
RESTORE = b"<RestoreRequest><Days>2</Days></RestoreRequest>"


def run_pass(family):
    """`jobs run FAMILY --wait` without a dispatcher, and without retries; returns the error."""
    jobs = Job.objects.filter(family=family)
    jobs.delete()
    job = passes.start(family, "test")
    while (ended := run_due(job)) not in ("done", "failed"):
        for lane in jobs.exclude(subject="").exclude(state=FAILED).filter(attempts=0):
            run_due(lane)
    return jobs.get(id=job.id).last_error if ended == "failed" else ""


def run_due(job, pace=None):
    Job.objects.filter(id=job.id).update(run_at=Now())
    return run_job(job.id, pace)


def finish(*families):
    for family in families:
        assert run_pass(family) == ""


def mark_journaled(journaled=True):
    statements.changed("DELETE FROM journal_state")
    statements.changed(
        "INSERT INTO journal_state (lineage, origin, number, snapshot, xid)"
        " VALUES (gen_random_uuid(), journal_origin(), 1, 1, %s::text::xid8)",
        2**62 if journaled else 0,
    )


def collect(journaled=True, trash_s=0.0):
    mark_journaled(journaled)
    with override(jobs={"grace_s": 0.0, "trash_s": trash_s}):
        return run_pass("collect_remote")


class Tiered:
    """A bucket, a local class and a remote one."""

    def __init__(self, api, path):
        self.api, self.path, self.bucket = api, path, api.new_bucket()
        self.versions = Version.objects.filter(bucket__name=self.bucket).order_by("key", "rank")
        self.warm = run_json("tier", "add", f"w{random_hex(8)}", "--storage-policy=rep-2")["name"]
        self.cold = self.add_remote(f"c{random_hex(8)}", path)

    def add_remote(self, name, path):
        return run_json("tier", "add", name, "--backend=filesystem", f"--option=location={path}")[
            "name"
        ]

    def s3(self, method, key, body=b"", headers=None, expect=200):
        answer = self.api.s3(method, f"/{self.bucket}/{key}", body, headers)
        assert answer.status == expect, answer.body[:300]
        return answer

    def put(self, key, storage_class="STANDARD", content=CONTENT):
        self.s3("PUT", key, content, {"x-amz-storage-class": storage_class})

    def archive(self, key, content=CONTENT):
        self.put(key, self.cold, content)
        finish("transition")

    def restore(self, key):
        self.s3("POST", f"{key}?restore", RESTORE, expect=202)

    def head(self, key):
        return self.api.head(f"buckets/{self.bucket}/objects/{key}", expect=200).headers

    def rules(self, *rules, expect=200):
        self.api.put(f"buckets/{self.bucket}/lifecycle", {"rules": rules}, expect=expect)

    def move_all(self, storage_class):
        self.rules({"transitions": [{"storage_class": storage_class, "days": 0}]})
        perform(lifecycle)
        finish("transition")

    def look(self, key):
        return bridge.run(self.api.site.store.look(Question(None, self.bucket, key, None, True)))

    def forget(self):
        """Leave the jobs of later tests nothing to do for this bucket."""
        self.versions.update(tiering=None)
        RemoteCopy.objects.all().delete()
        Transfer.objects.all().delete()

    def policies(self, key):
        return {one.policy for one in self.look(key).version.locations}

    def blobs(self):
        return sorted(self.path.glob("??/*"))

    def events(self):
        query = "SELECT body::text FROM change WHERE kind = 'move' AND bucket_id = %s ORDER BY seq"
        rows = statements.rows(query, self.look("").bucket.id)
        changes = [
            ObjectChange(None, "move", None, None, json.loads(body), None, "", 0)
            for (body,) in rows
        ]
        return list(filter(None, map(event_name, changes)))
