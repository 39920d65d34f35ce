"""Holds that keep every file in place while another program copies the store's directories.

A hold pauses the job types that move data, and withdraws the drives' permission to remove files.
The health loop ends it when its lease runs out or a write needs space; see `sql/history.sql`.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import F
from django.db.models.functions import Now

from objstore_core.base.errors import OperationAborted
from objstore_core.django_helpers import statements, trail
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.models import LEASED, PAUSED, CopyHold, Job
from objstore_core.tenants.models import Audit
from storage_nodes.models import Drive

# The advisory lock that `keys rotate` takes before it looks for holds.
KEY_ROTATION_LOCK = int.from_bytes(b"objkeys")
_RELEASE = "backup.release"
_CAUSES = {
    "full": "was ended because writes needed the space",
    "expired": "ran out",
    "released": "was released already",
    None: "is unknown, or was lost in a recovery of the database",
}


@transaction.atomic
def begin(lease_s: float, actor: str) -> UUID:
    """The hold takes effect only once running jobs and the drives have learned of it."""
    hold = CopyHold.objects.create(lease_s=lease_s, job_types=_job_types())
    trail.tell(actor, "backup.hold", str(hold.id))
    return hold.id


def renew(hold_id: UUID, lease_s: float) -> None:
    """Raises `OperationAborted` if the hold has ended."""
    if not CopyHold.objects.filter(pk=hold_id).update(renewed=Now(), lease_s=lease_s):
        raise _ended(hold_id)


@transaction.atomic
def release(hold_id: UUID, actor: str) -> None:
    """Raises `OperationAborted` unless the hold has lasted until now."""
    if not CopyHold.objects.filter(pk=hold_id).delete()[0]:
        raise _ended(hold_id)
    trail.tell(actor, _RELEASE, str(hold_id), cause="released")


def running_job_types() -> list[str]:
    """The held types of which a job has yet to finish its step."""
    jobs = Job.objects.filter(family__in=_job_types(), state__in=(LEASED, PAUSED))
    return sorted(set(jobs.filter(lease_until__gt=Now()).values_list("family", flat=True)))


def is_key_rotating() -> bool:
    """Whether another session is replacing a key file."""
    return not statements.one(f"SELECT pg_try_advisory_xact_lock_shared({KEY_ROTATION_LOCK})")


def current() -> list[dict[str, Any]]:
    """The keys are an interface."""
    return [
        {
            "id": str(one.id),
            "began": one.began.isoformat(timespec="seconds"),
            "until": (one.renewed + timedelta(seconds=one.lease_s)).isoformat(timespec="seconds"),
            "is_space_low": is_space_low(),
        }
        for one in CopyHold.objects.order_by("began")
    ]


def is_space_low() -> bool:
    """Whether a drive has less than a tenth free. The trash does not count, since it is held."""
    active = Drive.objects.filter(state=Drive.State.ACTIVE)
    return active.filter(free_bytes__lt=F("size_bytes") / 10).exists()


def describe(hold: dict[str, Any]) -> str:
    """A line about an item of `current`."""
    return (
        f"Files have been held for a copy since {hold['began']}."
        f" `objstore backup release {hold['id']}` ends that."
    )


def _job_types() -> list[str]:
    return [name for name, family in FAMILIES.items() if family.disturbs_copies]


def _ended(hold_id: UUID) -> OperationAborted:
    entry = Audit.objects.filter(action=_RELEASE, subject=str(hold_id)).last()
    cause = _CAUSES[entry.detail["cause"] if entry else None]
    return OperationAborted(
        f"The hold {hold_id} {cause}. A copy that outlasted it may lack objects."
    )
