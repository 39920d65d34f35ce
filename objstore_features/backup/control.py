"""What operators do with backups while the store runs: view, test, configure and request them."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import asdict
from typing import Any

from django.db import transaction

from buckets.models import Bucket
from objects.tiers import options, probe
from objstore_core.base.errors import BackupError, InvalidArgument, InvalidRequest, OperationAborted
from objstore_core.base.io import deadline
from objstore_core.jobs import instance
from objstore_core.jobs.catalogue import BACKUP
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import LEASED, READY, Job, JobFamily
from objstore_core.tenants import audit
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey
from objstore_features.backup import settings, status
from objstore_features.backup.destinations import independence
from objstore_features.backup.destinations.drives import DRIVES, ClusterDrives
from objstore_features.backup.destinations.opening import storage_destination, uses_drives
from objstore_features.backup.models import Backup, BackupSettings, BackupState

# The subject of a `backup` job that takes a base backup whether or not one is due.
REQUESTED = "requested"


def overview() -> dict[str, Any]:
    """The state of backups and their list, newest first. It does not contact the destination."""
    columns = ("id", "state", "finished", "restorable_until", "stored_bytes")
    requested = Job.objects.filter(family=BACKUP.name, key=REQUESTED, state__in=(READY, LEASED))
    return asdict(status.current()) | {
        "last_destination": BackupState.objects.values_list("destination", flat=True).first() or "",
        "is_requested": requested.exists(),
        "backups": list(Backup.objects.order_by("-finished").values(*columns)),
    }


def describe_schedule() -> dict[str, Any]:
    """The schedule and retention as this host sees them."""
    current = settings.effective()
    fixed = [name for name in settings.set_on_host() if name in settings.SCHEDULE_FIELDS]
    return {name: getattr(current, name) for name in settings.SCHEDULE_FIELDS} | {
        "set_on_host": fixed
    }


def describe_destination() -> dict[str, Any]:
    """The destination as this host sees it, without secrets."""
    row = settings.saved()
    backend = description = settings.effective(row).destination
    found: Mapping[str, Any] = {}
    error = ""
    if backend != DRIVES:
        try:
            storage = storage_destination(row)
            backend, description, found = storage.backend, storage.description, storage.options
        except BackupError as failure:
            error = failure.message
    origin = "saved" if row.destination else "default"
    return options.describe(backend, found) | {
        "backend": backend,
        "description": description,
        "origin": "host" if "destination" in settings.set_on_host() else origin,
        "error": error,
    }


@transaction.atomic
def set_schedule(changes: Mapping[str, Any], *, actor: str) -> None:
    """Save some of `SCHEDULE_FIELDS`. None restores a default."""
    if not changes:
        raise InvalidArgument(f"Give one of {', '.join(settings.SCHEDULE_FIELDS)}.")
    _require_changeable(*changes)
    BackupSettings.objects.update_or_create(id=1, defaults=dict(changes))
    audit.record(actor, "backup.set_schedule", "database", **changes)


def set_destination(backend: str, changes: Mapping[str, Any], *, actor: str) -> None:
    """Test a destination, then save it. Backups at the previous one stay there."""
    _require_changeable("destination")
    wanted = _changed_options(backend, changes)
    independence.run_probe(probe.StorageProbe(backend, wanted, must_list=True))
    keyring().prepare()
    _save_destination(backend, settings.OPTIONS.seal(json.dumps(wanted).encode()), actor)


def remove_destination(*, actor: str) -> None:
    """Forget the saved destination, so that backups go to the drives again."""
    _require_changeable("destination")
    if not settings.saved().destination:
        raise InvalidRequest("No backup destination is saved.")
    _save_destination("", b"", actor)


def test_destination(backend: str | None, changes: Mapping[str, Any]) -> str:
    """Try these settings, or without a backend the present ones, and say what worked."""
    if backend:
        return independence.run_probe(
            probe.StorageProbe(backend, _changed_options(backend, changes), must_list=True)
        )
    if changes:
        raise InvalidArgument("Options need a backend.", field="backend")
    row = settings.saved()
    with _as_refusal():
        if settings.effective(row).destination == DRIVES:
            return _test_drives()
        storage = storage_destination(row)
    is_in_use = BackupState.objects.filter(destination=storage.description).exists()
    marker = storage.marker if is_in_use else ""
    return independence.run_probe(
        probe.StorageProbe(storage.backend, storage.options, marker, must_list=True)
    )


@transaction.atomic
def request_backup(*, actor: str) -> None:
    """Have a worker do what `objstore backup create` does."""
    if JobFamily.objects.filter(name=BACKUP.name, paused=True).exists():
        raise OperationAborted("The job type backup is paused. Resume it first.")
    if not uses_drives(settings.saved()):
        instance.refuse_in_copy()
    enqueue(BACKUP, REQUESTED)
    audit.record(actor, "backup.request", "database")


def _save_destination(backend: str, sealed_options: bytes, actor: str) -> None:
    with transaction.atomic():
        columns = {"destination": backend, "options": sealed_options}
        BackupSettings.objects.update_or_create(id=1, defaults=columns)
        # The next round looks at the destination at once, instead of backing off.
        BackupState.change(attempted=None, maintained=None)
        enqueue(BACKUP)
        audit.record(actor, "backup.set_destination", describe_destination()["description"])
    settings.refresh_copy()


def _changed_options(backend: str, changes: Mapping[str, Any]) -> dict[str, Any]:
    row, stored = settings.saved(), {}
    if row.destination == backend:
        with suppress(BackupError):  # sealed with a lost master key, and now entered again
            stored = settings.open_options(row)
    wanted = options.merge(backend, stored, changes)
    # This store may have any number of addresses, so it is recognized by its key and bucket.
    key = AccessKey.objects.filter(pk=str(wanted.get("access_key", ""))).first()
    if key and Bucket.objects.filter(name=str(wanted.get("bucket_name", ""))).exists():
        raise InvalidArgument(
            "This key and bucket belong to this store, which cannot be read without the database."
            " Choose another store, or a bucket name that is not used here.",
            field="bucket_name",
        )
    return wanted


def _test_drives() -> str:
    with closing(ClusterDrives()) as drives:
        deadline.call("A drive", drives.names, timeout_s=probe.TIMEOUT_S)
    if drives.unreachable:
        reasons = (f"Cannot read {name}: {why}" for name, why in drives.unreachable.items())
        raise InvalidRequest(" ".join(reasons))
    return "Every drive listed its backup files."


def _require_changeable(*names: str) -> None:
    for name in names:
        if name in settings.set_on_host():
            raise InvalidRequest(
                f"This host was started with {settings.variable(name)}, which overrides a saved"
                " value. Remove that setting and restart first."
            )


@contextmanager
def _as_refusal() -> Iterator[None]:
    try:
        yield
    except (BackupError, deadline.Expired) as error:
        raise InvalidRequest(getattr(error, "message", str(error))) from error
