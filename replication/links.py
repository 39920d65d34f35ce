"""Saving a bucket's replication rules, and the state of the links that follow from them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from django.db import transaction
from django.db.models import Count, F, Min, Q, QuerySet, Sum

from buckets.configuration.replication import ReplicationConfiguration, parse_destination
from buckets.models import ENABLED, Bucket
from buckets.values import BucketView
from core import clock
from core.errors import AccessDenied, InvalidArgument, InvalidRequest
from core.observability import metrics
from jobs.catalogue import REPLICATION_VERIFY
from jobs.enqueue import enqueue
from jobs.models import Job
from objects.access.evaluator import evaluate
from objects.access.request import AccessRequest
from objects.metadata.found import Found
from objects.services import buckets
from objects.values.client import Client
from replication import backlog
from replication.models import Link, Remote, Transfer
from tenants import audit

_CLASS_NAME = re.compile(r"[A-Z][A-Z0-9_]{0,63}")


def check(found: Found, client: Client, rules: ReplicationConfiguration) -> None:
    """Refuse rules that the caller may not set, or that cannot work."""
    bucket = found.bucket
    assert bucket is not None
    for rule in rules.rules:
        if rule.storage_class is not None and not _CLASS_NAME.fullmatch(rule.storage_class):
            raise InvalidArgument("A storage class has upper-case letters, digits and underscores.")
        needed = [("s3:GetObjectVersionForReplication", bucket)]
        if remote_of(bucket, rule.destination) is None:
            target = local_destination(bucket, rule.destination)
            needed.append(("s3:ReplicateObject", target))
            if bucket.object_lock:
                if not target.object_lock:
                    raise InvalidRequest(f"Enable object lock on {target.name} first.")
                needed += [("s3:PutObjectRetention", target), ("s3:PutObjectLegalHold", target)]
            if rule.delete_markers or rule.version_deletes:
                needed.append(("s3:ReplicateDelete", target))
        for action, view in needed:
            request = AccessRequest(
                found.caller, action, client, view.name, view, f"{rule.prefix or ''}*"
            )
            if not evaluate(request).allowed:
                raise AccessDenied(f"The rule {rule.id} needs {action} on {request.resource}.")


def configure(found: Found, rules: ReplicationConfiguration | None) -> None:
    """Replace or remove the rules, which have passed `check`. A removed link loses its backlog."""
    with buckets.changing(found) as bucket:
        if rules is None:
            backlog.lock()
            buckets.unconfigure(found, ReplicationConfiguration)
        elif bucket.versioning != ENABLED:
            raise InvalidRequest("Versioning must be enabled on a bucket to replicate it.")
        else:
            backlog.start()
            buckets.configure(found, rules)
        wanted = rules.destinations if rules else set()
        unwanted = Link.objects.filter(bucket_id=bucket.id).exclude(destination__in=wanted)
        removed, _ = unwanted.delete()
        # `backlog.start` holds a lock, so of two tenants only one can claim a destination.
        others = Link.objects.exclude(remote=None).exclude(bucket__tenant_id=bucket.tenant_id)
        if taken := others.filter(destination__in=wanted).first():
            raise AccessDenied(f"Another tenant replicates to {taken.destination}.")
        for arn in wanted:
            Link.objects.get_or_create(
                bucket_id=bucket.id, destination=arn, remote=remote_of(bucket, arn)
            )
        before = bucket.configuration.get(ReplicationConfiguration)
        backfill = rules.backfill_since(before) if rules else set()
        # Finds existing objects, and clears the status of what is no longer to be sent.
        if removed or backfill:
            backlog.resync(bucket.id, backfill)


def remote_of(bucket: BucketView, arn: str) -> Remote | None:
    name, _ = parse_destination(arn)
    usable = Remote.objects.filter(Q(tenant=None) | Q(tenant_id=bucket.tenant_id))
    remote = None if name is None else usable.filter(name=name).first()
    if name is not None and remote is None:
        raise InvalidArgument(f"No remote named {name} is registered for this tenant.")
    return remote


def local_destination(bucket: BucketView, arn: str) -> BucketView:
    _, name = parse_destination(arn)
    row = Bucket.objects.filter(name=name, tenant_id=bucket.tenant_id, versioning=ENABLED).first()
    if row is None or row.id == bucket.id:
        raise InvalidRequest(
            f"{name} must be another bucket of this tenant, with versioning enabled."
        )
    return BucketView.of(row)


def verify(link: Link, *, repair: bool = False, everything: bool = False, actor: str) -> Job:
    """Queue a comparison of both sides. `everything` includes replicas and older objects."""
    with transaction.atomic():
        subject = f"{link.id}:{'repair' if repair else 'compare'}{':all' if everything else ''}"
        enqueue(REPLICATION_VERIFY, subject)
        audit.record(
            actor,
            "replication.verify",
            link.bucket.name,
            destination=link.destination,
            repair=repair,
            tenant_id=link.bucket.tenant_id,
        )
        return Job.objects.get(family=REPLICATION_VERIFY.name, key=subject)


def status(link: Link) -> dict[str, Any]:
    """The lag of one link."""
    found = link.transfer_set.aggregate(
        objects=Count("id"),
        bytes=Sum(F("size") - F("sent_bytes"), default=0),
        oldest=Min("since"),
        failed=Count("id", filter=Q(attempts__gte=backlog.FAILED_AFTER)),
    )
    lag_s = (clock.now() - found["oldest"]).total_seconds() if found["oldest"] else 0.0
    return {
        "bucket": link.bucket.name,
        "destination": link.destination,
        "lag_s": round(max(0.0, lag_s), 1),
        "pending_objects": found["objects"],
        "pending_bytes": found["bytes"],
        "failed_objects": found["failed"],
        "last_error": link.last_error,
    }


def failures(links: Iterable[Link]) -> QuerySet[Transfer]:
    """The changes whose last attempt failed."""
    return Transfer.objects.filter(link__in=links).exclude(last_error="").select_related("link")


def all_links() -> QuerySet[Link]:
    return Link.objects.select_related("bucket", "remote").order_by("bucket__name", "destination")


def measure() -> None:
    """Set the gauges of all links."""
    lines = [status(link) for link in all_links().defer("report")]
    for metric, name in (
        (metrics.replication_lag, "lag_s"),
        (metrics.replication_objects, "pending_objects"),
        (metrics.replication_bytes, "pending_bytes"),
        (metrics.replication_failed, "failed_objects"),
    ):
        metric.values = {(line["bucket"], line["destination"]): line[name] for line in lines}
