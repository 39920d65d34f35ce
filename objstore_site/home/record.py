"""The file that marks a home whose store ignores the variables of applications."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import create_durably, replace_durably
from objstore_site.home import location

FILE = "objstore-server.json"


def create(home: Path, first_buckets: Sequence[str]) -> None:
    """Write the file unless it exists."""
    if not strict_paths.exists(home / FILE):
        content = {"version": 1, "first_buckets": list(first_buckets)}
        create_durably(home / FILE, json.dumps(content) + "\n")


def is_marked(home: Path) -> bool:
    """Whether the home has the file, or had it at its last start."""
    if os.path.exists(home / FILE):
        return True
    recorded = location.read(home)
    return recorded is not None and recorded.ignores_variables


def renew(home: Path) -> None:
    """Replace a damaged file. Its list of buckets matters only to the first start."""
    replace_durably(home / FILE, json.dumps({"version": 1, "first_buckets": []}) + "\n")


def pending_buckets(home: Path) -> list[str]:
    """The empty directories that the first start found, until a start has been completed.

    One that is named like a directory of the home, such as `logs`, does not stay empty.
    """
    # Either suffices, so that the loss of one brings no deleted bucket back.
    if any(
        strict_paths.exists(home / "run" / f"{role}-address.json")
        for role in ("console", "gateway")
    ):
        return []
    stored = damaged_files.json_object(damaged_files.read_text(home / FILE))
    return list(stored.get("first_buckets", ()))
