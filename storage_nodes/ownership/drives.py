"""Recognizes drives that were copied file by file, at whatever path and on whatever machine."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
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

Anchors = dict[str, Fingerprint]


def recognize(paths: Mapping[str, Path]) -> None:
    """Record this host's responsive drives, by UUID. If most are copies, so is the store."""
    present = {drive: found for drive, path in paths.items() if (found := _anchors(path))}
    if not present:
        return
    with transaction.atomic():
        row = instance.locked()
        known = present.keys() & row.drives.keys()
        copied = sum(_differ(present[drive], row.drives[drive]) for drive in known)
        if 2 * copied > len(known) or (not known and _are_newer_than_last_run(present)):
            instance.mark_copy(_COPIED, row.generation)
        StoreInstance.objects.update(drives=row.drives | present)


def _anchors(drive: Path) -> Anchors:
    with suppress(OSError):
        if drive.joinpath(IDENTITY).stat().st_uid == os.geteuid():
            (drive / JOURNAL).mkdir(0o700)  # a new drive has none yet
    found = {}
    for name in _ANCHORS:
        with suppress(OSError):
            found[name] = fingerprints.of(drive / name)
    return found


def _differ(one: Anchors, other: Anchors) -> bool:
    shared = one.keys() & other.keys()
    return bool(shared) and not any(fingerprints.match(one[name], other[name]) for name in shared)


def _are_newer_than_last_run(present: Mapping[str, Anchors]) -> bool:
    """The evidence for a store of an earlier release, which recorded no fingerprints."""
    last_seen_ns = statements.one(_LAST_SEEN_NS, list(present))
    births = (int(one.get("birth", 0)) for found in present.values() for one in found.values())
    return last_seen_ns is not None and min(births) > last_seen_ns
