"""The links that follow from a bucket's replication rules: their state, and comparing them."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Count, F, Min, Q, QuerySet, Sum

from buckets import directory
from buckets.configuration.replication import ReplicationConfiguration, parse_destination
from buckets.models import ENABLED
from buckets.values import BucketView
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.base.observability import metrics
from objstore_core.jobs.catalogue import REPLICATION_VERIFY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from objstore_core.tenants.delegation import Delegation
from objstore_core.tenants.iam import delegating
from objstore_features.replication.models import Link, Remote, Transfer
from objstore_features.replication.transfers import backlog


def delegation_of(bucket: BucketView) -> Delegation:
    """Whom the bucket's rules run as. Those of an earlier release run as its tenant."""
    rules = bucket.configuration.get(ReplicationConfiguration)
    return (rules and rules.run_as) or delegating.of_root(bucket.tenant_id)


def remote_of(bucket: BucketView, arn: str) -> Remote | None:
    name, _ = parse_destination(arn)
    usable = Remote.objects.filter(Q(tenant=None) | Q(tenant_id=bucket.tenant_id))
    remote = None if name is None else usable.filter(name=name).first()
    if name is not None and remote is None:
        raise InvalidArgument(f"No remote named {name} is registered for this tenant.")
    return remote


def local_destination(bucket: BucketView, arn: str, *, needs_versioning: bool = True) -> BucketView:
    _, name = parse_destination(arn)
    row = directory.at_home().filter(name=name, tenant_id=bucket.tenant_id).first()
    if row is None or row.id == bucket.id or (needs_versioning and row.versioning != ENABLED):
        raise InvalidRequest(
            f"{name} must be another bucket of this tenant, with versioning enabled."
        )
    return BucketView.of(row)


def verify(
    link: Link,
    *,
    repair: bool = False,
    everything: bool = False,
    undelete: bool = False,
    actor: str,
    user_id: UUID | None = None,
    since: datetime | None = None,
) -> Job:
    """Queue a comparison of both sides. `everything` includes replicas and older objects.

    Of what the rules did not select, a repair sends only what the user `user_id` may replicate.
    `since` leaves out the versions that were written before that second.
    With `undelete`, a replica is sent even if the destination has deleted that version.
    """
    if undelete and not (repair and everything):
        raise InvalidArgument("Only a repair of all versions can undelete.", field="undelete")
    mode = "undelete" if undelete else "repair" if repair else "compare"
    # A worker of an earlier release does not know these modes, and so repairs nothing.
    mode += f"+{user_id}" if user_id and not everything else ""
    mode += f"@{int(since.timestamp())}" if since else ""
    with transaction.atomic():
        subject = f"{link.id}:{mode}{':all' if everything else ''}"
        subject += f":{user_id}" if user_id and everything else ""
        enqueue(REPLICATION_VERIFY, subject)
        audit.record(
            actor,
            "replication.verify",
            link.bucket.name,
            destination=link.destination,
            repair=repair,
            undelete=undelete,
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


def describe(link: Link) -> dict[str, Any]:
    """`status`, and the principal that the link runs as."""
    return status(link) | {"runs_as": delegating.arn_of(delegation_of(BucketView.of(link.bucket)))}


def report(link: Link) -> dict[str, Any] | None:
    """The last comparison. It names no keys to a reader who may not list the local destination."""
    stored: dict[str, Any] | None = link.report
    if stored and getattr(link, "hides_findings", False):
        return stored | {"findings": []}
    return stored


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
