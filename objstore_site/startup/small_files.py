"""Finds and renews damaged identities and markers. Keys and lists of drives have other steps."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from objstore_core.base.io.damaged_files import is_damaged_json
from objstore_site.home import location, record
from objstore_site.startup.facts import Facts
from storage_nodes.node import one_drive, spare_identity
from storage_nodes.node.identity import IDENTITY


def find_damaged(home: Path, present: Sequence[Path]) -> tuple[Path, ...]:
    """The damaged or missing files for which there is a good source."""
    markers = [home / record.FILE] if record.is_marked(home) else []
    # A missing `drives` directory is a lost disk, not a lost file.
    if one_drive.is_marked(home) and one_drive.drive_path(home) in present:
        markers += [home / one_drive.FILE, home / "drives" / one_drive.FILE]
    return (
        *(drive / IDENTITY for drive in present if spare_identity.replacement(drive)),
        *(file for file in markers if not os.path.exists(file) or is_damaged_json(file)),
    )


def renew(facts: Facts, say: Callable[[str], None]) -> Facts:
    """A file that cannot be written stays as it is, and does not stop the others."""
    for file in facts.damaged_files:
        try:
            if file.name == IDENTITY:
                spare_identity.restore(file.parent, location.cluster_of(file))
            elif file.name == one_drive.FILE:
                one_drive.mark(facts.home.path)
            else:
                record.renew(facts.home.path)
        except OSError as error:
            say(f"{file} is damaged or missing, and cannot be renewed: {error.strerror}.")
        else:
            say(f"{file} was damaged or missing, and has been renewed.")
    return replace(facts, damaged_files=())
