"""The backup files of one drive: through its node, as a local directory or by `rebuild --serve`."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Protocol
from uuid import UUID

import orjson

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_core.base.io import bridge
from objstore_features.backup.envelope import MAX_FILE_BYTES
from storage_nodes.formats.shard_name import BACKUPS, BackupName
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.remote import RemoteDirectory
from storage_nodes.node import keyfile
from storage_nodes.stores.http import HttpNode, HttpShardStore


class DriveFiles(Protocol):
    """Failures are `StoreError` or `OSError`."""

    label: str

    def names(self) -> list[str]: ...

    def get(self, name: str) -> bytes: ...


class LocalDrive:
    """Reads a drive of this host. It takes no lock, so a node may be serving the drive."""

    def __init__(self, path: Path) -> None:
        self.label = str(path)
        self._folder = path / BACKUPS

    def names(self) -> list[str]:
        try:
            return [file.name for file in self._folder.iterdir() if BackupName.is_valid(file.name)]
        except FileNotFoundError:
            return []

    def get(self, name: str) -> bytes:
        with (self._folder / name).open("rb") as file:
            return file.read(MAX_FILE_BYTES)


class OpenedDrive:
    """Reads a drive that is open for a rebuild or a restore, here or on another host."""

    def __init__(self, directory: Directory) -> None:
        self.label = str(directory.path)
        self._directory = directory

    def names(self) -> list[str]:
        return self._directory.backups()

    def get(self, name: str) -> bytes:
        path = self._directory.file(BackupName(name))
        try:
            return path.read_bytes()
        finally:
            if isinstance(self._directory, RemoteDirectory):
                path.unlink()  # a download


class NodeClient:
    """The connection to one running node daemon."""

    def __init__(self, address: str) -> None:
        async def connect() -> HttpNode:
            key = keyfile.load(config().nodes.key_file)
            return HttpNode(address, secret=key.secret, timeout_s=config().jobs.drive_timeout_s)

        self.address = address
        self.http = bridge.run(connect())

    def drives(self) -> list[NodeDrive]:
        """The drives that the node serves."""
        answer = bridge.run(self.http.ask("GET", "/backups", operation="backups", subject="node"))
        return [
            NodeDrive(self, UUID(drive), f"{self.address} drive {drive}")
            for drive in orjson.loads(answer)
        ]

    def close(self) -> None:
        bridge.run(self.http.close())


class NodeDrive:
    """Reads and writes a drive through its node."""

    def __init__(self, node: NodeClient, drive: UUID, label: str) -> None:
        async def connect() -> HttpShardStore:
            return HttpShardStore(drive, node.http)

        self.label = label
        self._store = bridge.run(connect())

    def names(self) -> list[str]:
        try:
            answer = bridge.run(self._store.ask("GET", "backups", "backups", None, None))
        except InvalidArgument:
            return []  # the node runs a release without backups
        return list(orjson.loads(answer))

    def get(self, name: str) -> bytes:
        async def read() -> bytes:
            reader = await self._store.open(BackupName(name))
            try:
                return await reader.read(0, min(reader.size, MAX_FILE_BYTES))
            finally:
                await reader.close()

        return bridge.run(read())

    def put(self, name: str, content: bytes) -> None:
        async def write() -> None:
            size = len(content)
            file = await self._store.create(BackupName(name), purpose="shard", size_bytes=size)
            try:
                await file.write(0, [content])
                await file.publish()
            except BaseException:
                with suppress(StoreError):
                    await file.abandon()
                raise

        bridge.run(write())

    def make_room(self, size_bytes: int) -> None:
        """Announce a file and abandon it, so that the node purges trash as for any write."""

        async def announce() -> None:
            name = BackupName("scratch.bak")
            file = await self._store.create(name, purpose="shard", size_bytes=size_bytes)
            await file.abandon()

        bridge.run(announce())

    def delete(self, name: str) -> None:
        bridge.run(self._store.trash(BackupName(name)))
