"""Compares this host's drives with the database before the first request is served."""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any
from uuid import UUID

import msgspec
from django.db import transaction

from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from storage_nodes.node import history_mark
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.identity import DriveRefused, read_identity

log = logging.getLogger(__name__)

# Drives that the database covers are left to the health loop, which also marks them.
_RECORD_AHEAD = """
SELECT history_compare(jsonb_agg(seen)) FROM jsonb_array_elements(%s::jsonb) seen
 WHERE NOT history_covers(seen -> 'mark') HAVING count(*) > 0
"""
# The drives that a recovery went ahead without, and how far the database knows their history.
_UNEXAMINED = """
SELECT d.uuid::text, c.journal_number, coalesce(h.position, 0), c.lineage
  FROM jsonb_to_recordset(%s::jsonb) AS s (uuid uuid, mark jsonb)
  JOIN drive d ON d.uuid = s.uuid AND d.state <> 'removed'
  JOIN drive_coverage c ON c.drive_id = d.id
  LEFT JOIN database_history h ON h.id = (s.mark ->> 'history')::uuid
 WHERE c.state <> 'covered' AND c.has_newer_rules IS NULL AND c.journal_number IS NOT NULL
"""
_RECORD_NEWER_RULES = """
UPDATE drive_coverage c SET has_newer_rules = true FROM drive d
 WHERE d.id = c.drive_id AND d.uuid = %s
"""


def compare(paths: Iterable[Path], cluster: UUID) -> None:
    seen: dict[str, dict[str, Any]] = {}
    found: dict[str, Path] = {}
    for path in paths:
        with suppress(OSError, DriveRefused):
            root = OwnedFd(os.open(path, os.O_RDONLY | os.O_DIRECTORY))
            drive = str(read_identity(root.fd, cluster).drive)
            seen[drive] = {"uuid": drive, "mark": msgspec.to_builtins(history_mark.read(root.fd))}
            found[drive] = path
    statements.rows(_RECORD_AHEAD, json.dumps([one for one in seen.values() if one["mark"]]))
    for drive, known, reached, lineage in statements.rows(
        _UNEXAMINED, json.dumps([*seen.values()])
    ):
        if _has_newer_rules(drive, found, known, reached, lineage):
            with transaction.atomic():
                verdict = seen[drive] | {"has_newer_journal": True}
                statements.rows("SELECT history_compare(%s::jsonb)", json.dumps([verdict]))
                statements.changed(_RECORD_NEWER_RULES, drive)
            return  # one such drive stops the store, and the job examines the others


def _has_newer_rules(
    drive: str, paths: Mapping[str, Path], known: int, reached: int, lineage: UUID | None
) -> bool:
    """A drive that cannot be listed is left to the job, which keeps trying."""
    # By name: an ordinary start needs nothing of what it loads.
    examination = import_module("workers.handlers.journaling.returned_drive")
    others = [path for one, path in paths.items() if one != drive]
    try:
        return bool(examination.has_newer_rules(paths[drive], known, reached, lineage, others))
    except (OSError, StoreError) as error:
        log.warning("Failed to examine a drive", extra={"drive": drive, "why": str(error)})
        return False
