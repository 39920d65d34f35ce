"""The drives of another host, reached through `rebuild --serve`. A lost host ends the rebuild."""

from __future__ import annotations

import errno
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import UUID

import msgspec
import urllib3

from objstore_core.base import clock
from objstore_core.base.errors import ConfigurationError
from storage_nodes.formats.shard_name import FileName, JournalName, ShardName
from storage_nodes.journal.rebuild.directories import Directory, FoundShard
from storage_nodes.journal.rebuild.spool import Spool
from storage_nodes.node import capability, tls
from storage_nodes.node.history_mark import Mark

# Surveying a large hard disk takes hours.
_TIMEOUT = urllib3.Timeout(connect=10, read=24 * 3600)
# An earlier release does not know the last two operations.
_ABSENT = (("file", 404), ("mark", 400), ("can_list_journal", 400))


class _Survey(msgspec.Struct, array_like=True):
    shards: list[FoundShard]
    trashed: list[ShardName]
    damaged: dict[str, str]
    # Where further shards begin. An earlier release sends all of them at once.
    offset: int | None = None


class RemoteHost:
    def __init__(self, url: str, secret: bytes) -> None:
        self._url, self._secret = url.strip().rstrip("/"), secret
        self._pool = urllib3.PoolManager(
            ssl_context=tls.client_context(secret), maxsize=64, timeout=_TIMEOUT, retries=False
        )
        self.downloads = tempfile.TemporaryDirectory(prefix="objstore-rebuild-")

    def directories(self) -> list[Directory]:
        return [
            RemoteDirectory(self, *row) for row in self.ask(list[tuple[UUID, UUID, str]], "drives")
        ]

    def ask(self, result: Any, *words: object) -> Any:
        with self.request(*words) as response:
            return msgspec.json.decode(response.data, type=result)

    @contextmanager
    def request(self, *words: object) -> Iterator[urllib3.BaseHTTPResponse]:
        body = msgspec.json.encode([str(word) for word in words])
        granted = capability.issue(
            self._secret,
            operation="rebuild",
            subject=sha256(body).hexdigest(),
            name=None,
            now=clock.timestamp(),
        )
        headers = {"Authorization": f"Objstore {granted}"}
        try:
            with self._pool.request(
                "POST", f"{self._url}/rebuild", body=body, headers=headers, preload_content=False
            ) as response:
                if response.status != 200 and (words[0], response.status) not in _ABSENT:
                    raise urllib3.exceptions.HTTPError(response.read(200).decode(errors="replace"))
                yield response
        except (urllib3.exceptions.HTTPError, msgspec.DecodeError, OSError) as error:
            raise ConfigurationError(
                f"Cannot use {self._url}, where `objstore rebuild --serve` must run: {error}"
            ) from None


class RemoteDirectory(Directory):
    """`path` is the drive's path on its own host."""

    def __init__(self, host: RemoteHost, cluster: UUID, drive: UUID, path: str) -> None:
        self._host, self.cluster, self.drive, self.path = host, cluster, drive, Path(path)

    def journal(self) -> list[JournalName]:
        return [
            JournalName.parse(name) for name in self._host.ask(list[str], "journal", self.drive)
        ]

    def can_list_journal(self) -> bool:
        with self._host.request("can_list_journal", self.drive) as response:
            return response.status != 200 or msgspec.json.decode(response.data, type=bool)

    def backups(self) -> list[str]:
        return list(self._host.ask(list[str], "backups", self.drive))

    def purged_until(self) -> float | None:
        found: float | None = self._host.ask(float | None, "purged_until", self.drive)
        return found

    def mark(self) -> Mark | None:
        with self._host.request("mark", self.drive) as response:
            if response.status != 200:
                return None
            return msgspec.json.decode(response.data, type=Mark | None)

    def survey(self) -> None:
        found = self._host.ask(_Survey, "survey", self.drive, "paged")
        self.shards, self.damaged = Spool(FoundShard), found.damaged
        self.trashed = dict.fromkeys(found.trashed, self.path / "trash")
        page, offset = found.shards, found.offset
        while True:
            for shard in page:
                self.shards.append(shard)
            if offset is None:
                return
            result = tuple[list[FoundShard], int | None]
            page, offset = self._host.ask(result, "shards", self.drive, offset)

    def file(self, name: FileName) -> Path:
        """A local copy, empty if the file is absent. Raises OSError if the host cannot read it."""
        copy = Path(self._host.downloads.name) / f"{self.drive}-{name}"
        try:
            with self._host.request("file", self.drive, name) as response, copy.open("wb") as out:
                shutil.copyfileobj(response, out)
        except ConfigurationError:
            self._raise_read_error(name)
            raise
        if response.status != 200:
            self._raise_read_error(name)
        return copy

    def _raise_read_error(self, name: FileName) -> None:
        """A failed download looks the same for a bad sector as for a lost host, so ask."""
        with suppress(ConfigurationError):  # the host is lost, or runs an earlier release
            if why := self._host.ask(str | None, "read_error", self.drive, name):
                raise OSError(errno.EIO, why)

    def quarantine(self, name: ShardName, reason: str) -> bool:
        return bool(self._host.ask(bool, "quarantine", self.drive, name, reason))

    def publish(self, name: ShardName, content: bytes) -> FoundShard | None:
        """Another host takes no new files during a recovery."""
        return None

    def restore(self, name: ShardName) -> FoundShard | None:
        found: FoundShard | None = self._host.ask(FoundShard | None, "restore", self.drive, name)
        return found
