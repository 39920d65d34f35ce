"""Upkeep of the destination: retention, lost copies, and the rows that monitoring reads."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from django.db import transaction
from django.db.models.functions import Now

from objstore_core.base.errors import BackupDamaged
from objstore_core.django_helpers import statements
from objstore_core.jobs import trusted_clock
from objstore_core.jobs.catalogue import SCRUB_METADATA
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_features.backup import catalog as catalogs
from objstore_features.backup import envelope, names, retention
from objstore_features.backup.catalog import Catalog, Entry
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.postgres.primary import Primary
from objstore_features.backup.settings import effective
from storage_nodes.cluster import holds

# Held by whoever writes, tests or deletes base backups.
LOCK = "base"
# A comparison says nothing about the database that a rebuild has replaced.
_IS_COMPARED = """
SELECT true FROM metadata_check, unnest(%s::timestamptz[]) AS finished
 WHERE finished <= compared AND NOT EXISTS (
     SELECT FROM database_history WHERE cause = 'rebuild' AND began BETWEEN finished AND compared)
"""


def run(primary: Primary, destination: Destination, check: Check) -> Catalog:
    """Returns the catalog as it is afterwards. The caller holds `LOCK`."""
    # Before the listing, which then has at least the WAL that this row knows of.
    state = BackupState.load()
    catalog = catalogs.read(destination)
    now, settings = primary.now(), effective()
    settings = replace(settings, keep_s=settings.keep_s + round(trusted_clock.doubt_s()))
    expired = retention.expired(catalog, settings, now, state.chain)
    if not _has_checked_successor(catalog, set(expired)):
        expired = []
        if holds.may_collect() and not Job.objects.filter(family=SCRUB_METADATA.name).exists():
            enqueue(SCRUB_METADATA, detail={"full": True})
    # The proof that a backup is the last good one may be on a drive that is away.
    is_proven = any(entry.state == catalogs.VERIFIED for entry in catalog.entries)
    # A database that is behind its drives would expire the backups of the newer one.
    if expired and (is_proven or not destination.unreachable) and holds.may_collect():
        destination.wait_until_owner(check)
        for name in expired:
            check()
            if not holds.may_collect():
                break
            destination.delete(name)
        catalog = catalogs.read(destination)
    with transaction.atomic():
        Backup.objects.all().delete()
        Backup.objects.bulk_create(
            Backup(**entry.to_dict(), chain=_live_chain(entry, state)) for entry in catalog.entries
        )
    degraded = destination.replicate(check)
    BackupState.change(
        maintained=Now(),
        maintenance_error=next(iter(catalog.damaged.values()), ""),
        degraded_files=degraded,
    )
    return catalog


def delete_unfinished(destination: Destination) -> None:
    """Delete what interrupted backups left. The caller holds `LOCK`.

    A backup with a test result or a row was finished, even if its manifest is out of reach now.
    """
    owners = {
        name: match[1] for name in destination.names() if (match := names.OF_BACKUP.fullmatch(name))
    }
    finished = {owner for name, owner in owners.items() if names.TEST.fullmatch(name)}
    finished.update(Backup.objects.values_list("id", flat=True))
    for name, owner in owners.items():
        if owner not in finished and names.INFO.fullmatch(name):
            with suppress(BackupDamaged):  # a kill may have truncated it
                if envelope.is_intact(name, destination.get(name)):
                    finished.add(owner)
    for name, owner in owners.items():
        if owner not in finished and not destination.unreachable:
            destination.delete(name)


def _has_checked_successor(catalog: Catalog, expired: set[str]) -> bool:
    """If a good backup would go: whether one stays after which the database matched the journal."""
    if not any(one.has_ever_passed and names.info(one.id) in expired for one in catalog.entries):
        return True
    kept = [one for one in catalog.entries if names.info(one.id) not in expired]
    times = [one.manifest.finished for one in kept if one.state == catalogs.VERIFIED]
    return bool(statements.one(_IS_COMPARED, times))


def _live_chain(entry: Entry, state: BackupState) -> str:
    """The chain being archived, if the backup's WAL reaches its end without a gap."""
    if entry.manifest.chain != state.chain or entry.until is None or state.archived is None:
        return ""
    return state.chain if entry.until >= names.floor_ms(state.archived) else ""
