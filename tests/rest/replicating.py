"""Setting replication rules, and running their jobs in this process."""

from contextlib import suppress

from jobs.models import Job
from jobs.step import NotYet
from replication import backlog
from replication.models import Link, Transfer
from tests.support.journals import settle
from workers.replicate import replicate
from workers.replication_resync import replication_resync
from workers.replication_verify import replication_verify

DELETES = {"delete_markers": True, "version_deletes": True}


def link(api, source, *rules, expect=200):
    listed = [{"destination": f"arn:aws:s3:::{to}", **rule} for to, rule in rules]
    api.put(f"buckets/{source}/replication", {"rules": listed}, expect=expect)


def run(*sources):
    """One round of every job, without waiting for back-offs."""
    settle()
    while backlog.fill()[1]:
        pass
    for handler in (replication_resync, replication_verify):
        for job in Job.objects.filter(family=handler.__name__):
            list(handler(job.subject, None, None))
            job.delete()
    Transfer.objects.update(retry_at=None)
    for one in Link.objects.filter(bucket__name__in=sources):
        with suppress(NotYet):
            list(replicate(str(one.id), None, None))
