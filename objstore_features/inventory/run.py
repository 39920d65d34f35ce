"""One run of a report: data files one at a time, and then the manifests that name them.

A run that is resumed continues after its last recorded file. A file that was written but not
recorded is in no manifest, so no reader sees its rows twice.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

from buckets.values import BucketView
from objects import blocking
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_features.inventory import destination, scan
from objstore_features.inventory.columns import columns_of
from objstore_features.inventory.files import BY_FORMAT
from objstore_features.inventory.models import InventoryReport

# A file ends at whichever comes first. It is built in memory.
FILE_ROWS = 250_000
FILE_BYTES = 8 << 20
MANIFEST_VERSION = "2016-11-30"


@dataclass
class Progress:
    """A run's cursor, which is stored as JSON."""

    started_ms: int
    after: scan.Position | None = None
    is_scanned: bool = False
    rows: int = 0
    # The name, size and MD5 of each data file.
    files: list[tuple[str, int, str]] = field(default_factory=list)

    @property
    def started(self) -> datetime:
        return datetime.fromtimestamp(self.started_ms / 1000, UTC)


class Run:
    def __init__(self, row: InventoryReport, source: BucketView, progress: Progress) -> None:
        self._row, self._source, self._progress = row, source, progress
        self._report = row.report
        self._columns = columns_of(self._report)
        self._kind = BY_FORMAT[self._report.format]
        self._folder = self._report.folder(source.name)

    def write_file(self) -> None:
        """Write the next data file, if any version is left, and advance the progress."""
        progress, name = self._progress, f"data/{uuid4()}.{self._kind.SUFFIX}"
        # Before the scan, so that a report that waits for its destination costs one look-up.
        blocking.call(destination.authorize, self._row, self._source, self._folder + name)
        file, rows, after, is_last = self._kind(self._columns), 0, progress.after, False
        while not is_last and rows < FILE_ROWS and file.content.tell() < FILE_BYTES:
            entries = blocking.call(scan.page, self._source.id, self._report, after)
            is_last = len(entries) < scan.PAGE_ROWS
            if entries:
                file.add([[one.value(e, self._source) for one in self._columns] for e in entries])
                rows, after = rows + len(entries), (entries[-1].key, entries[-1].rank)
        content = file.finish()
        if rows:
            self._write(name, content, self._kind.CONTENT_TYPE)
            progress.files.append((name, len(content), _md5(content)))
        progress.after, progress.is_scanned, progress.rows = after, is_last, progress.rows + rows

    def write_manifests(self) -> str:
        """Returns the key of manifest.json. Its checksum comes last, and so marks the end."""
        progress, target = self._progress, self._report.destination_bucket
        links = "".join(f"s3://{target}/{self._folder}{name}\n" for name, _, _ in progress.files)
        hive = f"hive/dt={progress.started:%Y-%m-%d-%H-%M}/symlink.txt"
        manifest = json.dumps(self._manifest(), indent=2).encode()
        stem = f"{progress.started:%Y-%m-%dT%H-%MZ}/manifest"
        # Otherwise each attempt that is refused halfway adds versions to the destination.
        for name in (f"{stem}.json", f"{stem}.checksum"):
            blocking.call(destination.authorize, self._row, self._source, self._folder + name)
        self._write(hive, links.encode(), "text/plain")
        self._write(f"{stem}.json", manifest, "application/json")
        self._write(f"{stem}.checksum", _md5(manifest).encode(), "text/plain")
        return f"{self._folder}{stem}.json"

    def _manifest(self) -> dict[str, Any]:
        return {
            "sourceBucket": self._source.name,
            "destinationBucket": ARN_PREFIX + self._report.destination_bucket,
            "version": MANIFEST_VERSION,
            "creationTimestamp": str(self._progress.started_ms),
            "fileFormat": self._report.format,
            "fileSchema": self._kind.schema(self._columns),
            "files": [
                {"key": self._folder + name, "size": size, "MD5checksum": md5}
                for name, size, md5 in self._progress.files
            ],
        }

    def _write(self, name: str, content: bytes, kind: str) -> None:
        key = self._folder + name
        blocking.call(destination.write, self._row, self._source, key, content, kind)


def _md5(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()
