"""The problems of space, background work and optional features, as the database records them."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from importlib import import_module

from django.db.models import OuterRef, Subquery

from objects.models import RemoteCopy
from objstore_core.base import clock
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FAILED, Job, JobFamily
from objstore_features.activity import capacity
from objstore_features.cdn import purges as cdn_purges
from objstore_features.events.models import Delivery
from objstore_features.health.problems import Problem, State, subject_of
from objstore_features.identity import status as identity_status
from objstore_features.namespace import membership
from objstore_features.namespace import status as namespace_status
from objstore_features.replication.models import Link, MinioVolume, Transfer

_FULL_SOON = timedelta(days=30)
# The same as in the alert ObjstoreReplicationLag.
_MAX_LAG = timedelta(minutes=15)
# A restore or merge by an earlier release could leave these.
_RULES_WITHOUT_LINK = """
SELECT DISTINCT b.name, rule ->> 'destination'
  FROM bucket_document d JOIN bucket b ON b.id = d.bucket_id,
       jsonb_array_elements(CASE WHEN kind = 'replication' THEN body::jsonb -> 'rules' END) rule
 WHERE kind = 'replication' AND NOT EXISTS (
       SELECT FROM replication_link l
        WHERE l.bucket_id = b.id AND l.destination = rule ->> 'destination')
 ORDER BY 1, 2
"""


def problems() -> list[Problem]:
    return [*_forecast(), *_jobs(), *_replication(), *_outside(), *_cells(), *_minio()]


def spare_minio_drives() -> int | None:
    """How many drives the data in MinIO's files can lose, if the store has any."""
    spare: int | None = None
    if row := MinioVolume.objects.first():
        spare = import_module("objstore_site.status.minio_volume").spare_drives(row)
    return spare


def _warning(code: str, text: str, fix: str = "", subject: str = "") -> Problem:
    return Problem(State.WARNING, text, fix, code, subject)


def _forecast() -> Iterator[Problem]:
    forecast = capacity.forecast(capacity.history())
    if forecast and forecast.full_at and forecast.full_at < clock.now() + _FULL_SOON:
        text = f"The disks will be full around {forecast.full_at:%Y-%m-%d}."
        yield _warning("disks-filling", text, "Reclaim space or add drives.")


def _jobs() -> Iterator[Problem]:
    if count := Job.objects.filter(state=FAILED).count():
        yield _warning("jobs-failed", f"{counted(count, 'job')} failed.", "Review and retry them.")
    for name in JobFamily.objects.filter(paused=True).values_list("name", flat=True):
        fix = f"Run `objstore jobs resume --family {name}`."
        yield _warning("job-paused", f"The job type {name} is paused.", fix, name)


def _replication() -> Iterator[Problem]:
    first = Transfer.objects.filter(link=OuterRef("pk")).order_by("id").values("since")[:1]
    links = Link.objects.annotate(oldest=Subquery(first)).order_by("pk")
    for bucket, destination, error, oldest in links.values_list(
        "bucket__name", "destination", "last_error", "oldest"
    ):
        lag = clock.now() - oldest if oldest else timedelta()
        if error or lag > _MAX_LAG:
            state = (
                f"fails: {error}" if error else f"is {lag // timedelta(minutes=1)} minutes behind"
            )
            text = f"Replication of {bucket} to {destination} {state.rstrip('.')}."
            fix = "It continues by itself once the cause is removed."
            yield _warning("replication-stalled", text, fix, f"{bucket}/{destination}")
    for bucket, destination in statements.rows(_RULES_WITHOUT_LINK):
        text = f"The rules of {bucket} for {destination} send nothing."
        fix = (
            "Check the destination, save the rules again, and run"
            f" `objstore replication verify {bucket} --repair --all`."
        )
        yield _warning("replication-stalled", text, fix, f"{bucket}/{destination}")


def _outside() -> Iterator[Problem]:
    if RemoteCopy.objects.filter(state=RemoteCopy.State.LIVE).exclude(problem="").exists():
        text = "A remote tier has damaged or missing data."
        yield Problem(State.DEGRADED, text, "", "tier-damaged")
    failing = cdn_purges.due().exclude(last_error="")
    for name in failing.values_list("cdn__name", flat=True).distinct():
        text = f"Purges of the CDN {name} fail, so it may serve old or private objects."
        yield _warning("cdn-purges", text, f"See `objstore cdn purges {name}`.", name)
    for name in (
        Delivery.objects.filter(dead=True).values_list("target__name", flat=True).distinct()
    ):
        text = f"Some events could not be delivered to {name}."
        yield _warning("events-undelivered", text, f"Run `objstore events retry {name}`.", name)
    for name, problem in identity_status.problems():
        text = f"The people of {name} cannot all be checked, and keep their access. {problem}"
        yield _warning("identity-source", text, subject=name)


def _cells() -> Iterator[Problem]:
    if (here := membership.load()) is not None:
        for text in namespace_status.problems(here):
            yield _warning("cells", text, subject=subject_of(text))


def _minio() -> Iterator[Problem]:
    if row := MinioVolume.objects.first():
        yield from import_module("objstore_site.status.minio_volume").problems(row)
