"""Setting replication rules, and running their jobs in this process."""

from contextlib import closing, contextmanager, suppress
from datetime import timedelta

from django.db.models import Q

from benchmarks.peers import PEERS
from buckets import control
from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule
from objects.models import Version
from objects.services.lifecycle.actions import plan
from objects.services.lifecycle.expiry import expire
from objects.services.lifecycle.selection import pages
from objstore_core.base import clock
from objstore_core.base.names import random_hex
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from objstore_core.tenants import credentials
from objstore_features.replication import models
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.peers import remotes
from tests.support.accounts import client_for
from tests.support.front import serving, to_server
from tests.support.journals import settle
from workers.handlers.replicas.replicate import replicate
from workers.handlers.replicas.replication import replication
from workers.handlers.replicas.replication_resync import replication_resync
from workers.handlers.replicas.replication_verify import replication_verify

DELETES = {"delete_markers": True, "version_deletes": True}


def link(api, source, *rules, expect=200):
    """Each rule is a destination, which is an ARN or a local bucket's name, and its fields."""
    listed = [
        {"destination": to if ":" in to else f"arn:aws:s3:::{to}", **rule} for to, rule in rules
    ]
    api.put(f"buckets/{source}/replication", {"rules": listed}, expect=expect)


def add_remote(url, access_key, secret_key):
    """Register a remote; returns its name."""
    name = f"remote-{random_hex(8)}"
    remotes.add(name, endpoint=url, access_key=access_key, secret_key=secret_key, actor="test")
    return name


def own_remote(api, front):
    """Register the store behind `front` as a remote, with a key of the user."""
    key = credentials.add_key(api.user)
    return add_remote(front.url, key.access_key, key.secret_key)


def versions(bucket):
    return Version.objects.filter(bucket__name=bucket).order_by("key", "rank")


def shrink_pieces(monkeypatch, piece_bytes):
    """Make transfers of more than a quarter of `piece_bytes` medium, and of more than it large."""
    small = piece_bytes // 4
    monkeypatch.setattr(models, "SMALL_BYTES", small)
    monkeypatch.setattr(models, "PIECE_BYTES", piece_bytes)
    monkeypatch.setitem(models.SIZE_CLASSES, "small", Q(size__lte=small))
    monkeypatch.setitem(models.SIZE_CLASSES, "medium", Q(size__gt=small, size__lte=piece_bytes))
    monkeypatch.setitem(models.SIZE_CLASSES, "large", Q(size__gt=piece_bytes))


def apply_lifecycle(bucket, **rule):
    """One lifecycle pass of a rule, as if ten days had passed."""
    rules = LifecycleConfiguration([LifecycleRule(id="test", **rule)])
    view = control.get(bucket)
    with acting_as(RequestContext("lifecycle", origin="job")):
        for action in plan(rules, None, clock.now() + timedelta(days=10)):
            for due, _ in list(pages(view.id, action)):
                expire(view, action, due)


def run_until(handler, subject, condition):
    """Run a job until a step after which `condition` holds, and stop it there."""
    with closing(handler(str(subject), None, None)) as steps:
        assert any(condition() for _ in steps), "the job ended first"


def run(*sources):
    """One round of every job, without waiting for back-offs."""
    settle()
    list(replication("", None, None))
    for handler in (replication_resync, replication_verify):
        for job in Job.objects.filter(family=handler.__name__):
            list(handler(job.subject, None, None))
            job.delete()
    Transfer.objects.update(retry_at=None)
    for one in Link.objects.filter(bucket__name__in=sources):
        with suppress(NotYet):
            list(replicate(str(one.id), None, None))


@contextmanager
def minio_behind_front():
    """Real MinIO, installed if need be: a direct client, a front, and a remote for the front."""
    with PEERS["minio"].running() as access, serving(to_server(access.endpoint)) as front:
        keys = (access.access_key, access.secret_key)
        yield client_for(access.endpoint, *keys), front, add_remote(front.url, *keys)
