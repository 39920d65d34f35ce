"""The queue of purges: adding to it, sending from it, and describing it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Case, Count, F, Min, Q, QuerySet, When
from django.db.models.functions import Now

from buckets.configuration.website import Website
from buckets.models import BucketDocument
from objstore_core.base import backoff, clock
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.jobs import feed_status
from objstore_features.cdn.clients import kinds
from objstore_features.cdn.clients.http import PurgeFailed
from objstore_features.cdn.models import Attachment, Cdn, Purge
from objstore_features.cdn.tags import Target

Scope, State = Purge.Scope, Purge.State

# The name of the change feed's cursor.
CONSUMER = "cdn"
# A longer backlog of one bucket is replaced by a purge of the whole bucket.
MAX_BACKLOG = 2000
HISTORY = 2000
_MAX_BACKOFF_S = 60


def add_keys(attachment: Attachment, reasons: Mapping[str, str]) -> None:
    """Queue a purge of each key, and of the folder whose index document it is."""
    documents = BucketDocument.objects.filter(bucket_id=attachment.bucket_id, kind=Website.KIND)
    stored = documents.values_list("body", flat=True).first()
    index = stored and Website.from_row(stored, attachment.bucket).index_document
    paths = dict(reasons)
    for key, reason in reasons.items():
        if index and key.rpartition("/")[2] == index:
            paths[key.removesuffix(index)] = reason
    _add(attachment, [(Scope.KEY, path, reason) for path, reason in paths.items()])


def add_prefixes(attachment: Attachment, prefixes: Iterable[str], reason: str) -> None:
    """Queue a purge of each prefix. An empty one is the whole bucket."""
    _add(attachment, [(Scope.PREFIX if one else Scope.BUCKET, one, reason) for one in prefixes])


def add_bucket(attachment: Attachment, reason: str) -> None:
    """Queue a purge of everything under the attachment's host name."""
    add_prefixes(attachment, [""], reason)


@transaction.atomic
def add_everything(cdn: Cdn, reason: str) -> None:
    """Replace what is queued by a purge of all that the CDN has from this store."""
    cdn.purges.exclude(state=State.DONE).delete()
    Purge.objects.bulk_create(
        Purge(cdn=cdn, url_index=index, scope=Scope.ALL, reason=reason)
        for index in range(len(cdn.urls))
    )


@transaction.atomic
def _add(attachment: Attachment, wanted: list[tuple[str, str, str]]) -> None:
    for index in range(len(attachment.cdn.urls)):
        place = {
            "cdn": attachment.cdn,
            "url_index": index,
            "bucket_id": attachment.bucket_id,
            "host": attachment.host,
        }
        waiting = due().filter(**place)
        if waiting.count() + len(wanted) > MAX_BACKLOG:
            # It takes over from the oldest, so that an outage stays visible.
            oldest = waiting.order_by("due", "id").values("due", "failures", "last_error").first()
            place |= dict(oldest or {})
            waiting.delete()
            Purge.objects.create(scope=Scope.BUCKET, reason="many changes", **place)
        else:
            Purge.objects.bulk_create(
                Purge(scope=scope, path=path, reason=why, **place) for scope, path, why in wanted
            )


def due() -> QuerySet[Purge]:
    """The purges that should have been sent by now."""
    return Purge.objects.exclude(state=State.DONE).filter(due__lte=Now())


def send_batch(cdn: Cdn, url_index: int) -> int:
    """Send the next purges to one URL, and return how many.

    A `PurgeFailed` has the time to wait in `retry_after_s`. No purge is ever given up.
    """
    # Purges of a whole bucket go first: they are the ones that follow a change of permissions.
    is_narrow = Case(When(scope__in=(Scope.ALL, Scope.BUCKET), then=0), default=1)
    waiting = due().filter(cdn=cdn, url_index=url_index).order_by(is_narrow, "due", "id")
    batch = list(waiting[: kinds.batch_size(cdn)])
    if not batch:
        return 0
    try:
        kinds.send(cdn, cdn.urls[url_index], [Target(p.scope, p.host, p.path) for p in batch])
    except PurgeFailed as error:
        metrics.cdn_purge_failures.add((cdn.name,))
        _rows(batch).update(failures=F("failures") + 1, last_error=str(error))
        backoff_s = backoff.delay_s(max(one.failures for one in batch) + 1, 1, _MAX_BACKOFF_S)
        error.retry_after_s = max(error.retry_after_s, backoff_s)
        raise
    # A response that was on its way to the edge may be stored after the purge has passed.
    again = Now() + timedelta(seconds=config().cdn.repeat_after_s)
    for before, after, when in ((State.SENT, State.DONE, Now()), (State.QUEUED, State.SENT, again)):
        sent = _rows(one for one in batch if one.state == before).filter(state=before)
        sent.update(state=after, due=when, failures=0, last_error="")
    metrics.cdn_purges.add((cdn.name,), by=len(batch))
    finished = cdn.purges.filter(state=State.DONE)
    finished.filter(id__lte=finished.order_by("-id").values("id")[HISTORY : HISTORY + 1]).delete()
    return len(batch)


def _rows(batch: Iterable[Purge]) -> QuerySet[Purge]:
    return Purge.objects.filter(pk__in=[one.pk for one in batch])


def backlog(*, cdn: Cdn | None = None, bucket_id: UUID | None = None) -> dict[str, Any]:
    """How many purges of a CDN, or of one bucket on it, are due, for how long, and why.

    The lag also covers changes whose purges have not been queued yet.
    """
    rows = due().filter(cdn=cdn)
    if bucket_id is not None:
        rows = rows.filter(Q(bucket_id=bucket_id) | Q(scope=Scope.ALL))
    found = rows.aggregate(queued=Count("id"), oldest=Min("due"))
    error = rows.exclude(last_error="").values_list("last_error", flat=True).first()
    lag_s = (clock.now() - found["oldest"]).total_seconds() if found["oldest"] else 0.0
    lag_s = max([lag_s, *(one.lag_s for one in feed_status.consumers() if one.name == CONSUMER)])
    return {
        "queued": found["queued"],
        "lag_s": max(round(lag_s, 1), 0.0),
        "last_error": error or "",
    }


def measure() -> None:
    """Set the gauges of the queue."""
    backlogs = {(cdn.name,): backlog(cdn=cdn) for cdn in Cdn.objects.all()}
    metrics.cdn_purges_queued.values = {name: one["queued"] for name, one in backlogs.items()}
    metrics.cdn_purge_lag.values = {name: one["lag_s"] for name, one in backlogs.items()}
