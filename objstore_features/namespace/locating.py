"""Finds the cell of a resumable upload or a batch job, whose ids name no bucket."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from buckets.models import NamespaceEntry
from objects.models import Upload
from objstore_core.base.io import bridge
from objstore_core.jobs.catalogue import BATCH
from objstore_core.jobs.models import Job, JobDone
from objstore_features.namespace import membership
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

_TIMEOUT_S = 5.0


def of_id(here: Membership, upload_id: str | None, job_id: UUID | None) -> Destination:
    """This cell, unless another one has it. Blocking."""
    try:
        asked: dict[str, Any] = {
            "upload_id": upload_id and str(UUID(upload_id[:32])),
            "job_id": job_id and str(job_id),
        }
    except ValueError:
        return Destination(here.cell)
    cell = home_of_id(here.cell, **asked)
    if cell is None:
        answers = bridge.run(
            calls.call_all(here, here.others, find_id.__name__, timeout_s=_TIMEOUT_S, **asked)
        )
        cell = next(filter(None, answers.values()), here.cell)
    return Destination(cell)


@operation
def find_id(upload_id: str | None, job_id: str | None) -> str | None:
    return home_of_id(membership.require().cell, upload_id, job_id)


def home_of_id(own_cell: str, upload_id: str | None, job_id: str | None) -> str | None:
    """A copy of an upload knows its bucket, and so its home."""
    if upload_id is not None:
        entries = NamespaceEntry.objects.filter(
            id__in=Upload.objects.filter(pk=upload_id).values("bucket_id")
        )
        return entries.values_list("cell", flat=True).first()
    wanted = {"id": job_id, "family": BATCH.name}
    return (
        own_cell
        if Job.objects.filter(**wanted).exists() or JobDone.objects.filter(**wanted).exists()
        else None
    )
