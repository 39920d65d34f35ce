"""Compares this host's drives with the database before the first request is served."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from uuid import UUID

import msgspec

from objstore_core.django_helpers import statements
from storage_nodes.node import history_mark
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.identity import DriveRefused, read_identity

# Drives that the database covers are left to the health loop, which also marks them.
_RECORD_AHEAD = """
SELECT history_compare(jsonb_agg(seen)) FROM jsonb_array_elements(%s::jsonb) seen
 WHERE NOT history_covers(seen -> 'mark') HAVING count(*) > 0
"""


def compare(paths: Iterable[Path], cluster: UUID) -> None:
    seen = []
    for path in paths:
        with suppress(OSError, DriveRefused):
            root = OwnedFd(os.open(path, os.O_RDONLY | os.O_DIRECTORY))
            drive = read_identity(root.fd, cluster).drive
            if (mark := history_mark.read(root.fd)) is not None:
                seen.append({"uuid": str(drive), "mark": msgspec.to_builtins(mark)})
    statements.rows(_RECORD_AHEAD, json.dumps(seen))
