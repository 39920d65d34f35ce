"""Recognizes drives that were copied or cloned, at whatever path and on whatever machine."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from django.db import transaction

from objstore_core.django_helpers import statements, trail
from objstore_core.jobs import instance, sleep_state
from objstore_core.jobs.models import StoreInstance
from storage_nodes.formats.shard_name import JOURNAL
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import fingerprints
from storage_nodes.volumes.fingerprints import Fingerprint

# Two, so that a drive is still recognized after one was repaired.
_ANCHORS = (IDENTITY, JOURNAL)
_COPIED = "This store was copied or moved: its drives are not the files that it last ran on."
_LAST_SEEN_NS = """
SELECT extract(epoch FROM max(greatest(d.last_seen, n.last_seen))) * 1e9
  FROM drive d JOIN node n ON n.id = d.node_id WHERE d.uuid::text = ANY (%s)
"""
# The times in a copied database are from before its server started.
_IS_ANY_LIVE = """
SELECT EXISTS (
    SELECT FROM drive d JOIN node n ON n.id = d.node_id,
           greatest(pg_postmaster_start_time(),
                    CASE WHEN NOT %s THEN now() - interval '30 seconds' END) AS since
     WHERE d.uuid::text = ANY (%s::text[]) AND d.state = 'active'
       AND d.last_seen BETWEEN since AND clock_timestamp()
       AND n.last_seen BETWEEN since AND clock_timestamp())
"""
# Beside the fingerprints: the drives that were copied or new since the store counts as a copy.
_SUSPECTS = "suspects"

Anchors = dict[str, Fingerprint]


def recognize(paths: Mapping[str, Path], run: str = "") -> None:
    """Record this host's responsive drives, by UUID. If most are copies, so is the store.

    That verdict is withdrawn if as many unchanged drives appear later. `run` identifies the
    present run of the store, during which a drive may be migrated to other disks, as by `pvmove`.
    """
    present = {drive: found for drive, path in paths.items() if (found := _anchors(path, run))}
    if not present:
        return
    with transaction.atomic():
        row = instance.locked()
        known = present.keys() & row.drives.keys()
        recorded = row.drives.pop(_SUSPECTS, [])
        suspects = set(recorded if row.copy_reason == _COPIED else [])
        copied = suspects | {one for one in known if _differ(present[one], row.drives[one])}
        unchanged = known - copied
        if len(copied) > len(unchanged) or (not known and _are_newer_than_last_run(present)):
            others = list(row.drives.keys() - present.keys())
            if suspects or not statements.one(_IS_ANY_LIVE, sleep_state.is_asleep(), others):
                instance.mark_copy(_COPIED, row.generation)
                row.drives[_SUSPECTS] = sorted(copied | (present.keys() - known))
        elif suspects:
            StoreInstance.objects.update(copy_reason="")
            trail.tell("system", "ownership.regain", "store")
        StoreInstance.objects.update(drives=row.drives | present)


def _anchors(drive: Path, run: str) -> Anchors:
    with suppress(OSError):
        if drive.joinpath(IDENTITY).stat().st_uid == os.geteuid():
            (drive / JOURNAL).mkdir(0o700)  # a new drive has none yet
    found = {}
    for name in _ANCHORS:
        with suppress(OSError):
            found[name] = fingerprints.of(drive / name)
    if run and IDENTITY in found:
        found[f"run {run}"] = fingerprints.without_devices(found[IDENTITY])
    return found


def _differ(one: Anchors, other: Anchors) -> bool:
    shared = one.keys() & other.keys()
    return bool(shared) and not any(fingerprints.match(one[name], other[name]) for name in shared)


def _are_newer_than_last_run(present: Mapping[str, Anchors]) -> bool:
    """The evidence for a store of an earlier release, which recorded no fingerprints."""
    last_seen_ns = statements.one(_LAST_SEEN_NS, list(present))
    births = (int(one.get("birth", 0)) for found in present.values() for one in found.values())
    return last_seen_ns is not None and min(births) > last_seen_ns
