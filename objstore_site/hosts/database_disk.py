"""The doctor's check of the disks that hold the embedded PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator

from objstore_core.base.config import Config
from objstore_site.system.findings import Finding
from storage_nodes.cluster import database_disks


def check(config: Config) -> Iterator[Finding]:
    for one in database_disks.problems():
        yield Finding(one.text, one.fix, "error" if one.is_critical else "warning")
