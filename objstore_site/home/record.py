"""The file that marks a home whose store ignores the variables of applications."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.io.files import create_durably
from objstore_site.system.complaint import Complaint

FILE = "objstore-server.json"


def create(home: Path, first_buckets: Sequence[str]) -> None:
    """Write the file unless it exists."""
    if not (home / FILE).exists():
        content = {"version": 1, "first_buckets": list(first_buckets)}
        create_durably(home / FILE, json.dumps(content) + "\n")


def pending_buckets(home: Path) -> list[str]:
    """The empty directories that the first start found, until a start has been completed.

    One that is named like a directory of the home, such as `logs`, does not stay empty.
    """
    if (home / "run" / "console-address.json").exists():
        return []
    try:
        return list(json.loads((home / FILE).read_bytes())["first_buckets"])
    except FileNotFoundError:
        return []
    except (ValueError, KeyError, TypeError) as error:
        raise Complaint(f"{home / FILE} cannot be read: {error}.") from None
