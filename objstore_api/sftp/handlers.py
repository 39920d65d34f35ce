"""The requests of one SFTP session, and its open files. They are served one at a time."""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count

from objects.services.files import changes, entries
from objects.services.files.entries import Entry
from objstore_api.sftp import paths, wire
from objstore_api.sftp.client import Client
from objstore_api.sftp.download import Download
from objstore_api.sftp.folder import Folder
from objstore_api.sftp.paths import Place
from objstore_api.sftp.upload import Upload
from objstore_api.sftp.wire import Attributes, Kind, Mode, Packet, Reply
from objstore_core.base.errors import (
    AccessDenied,
    InternalError,
    InvalidRequest,
    NoSuchKey,
    OperationNotImplemented,
    StoreError,
)

MAX_HANDLES = 64
EXTENSIONS = _POSIX_RENAME, _LIMITS = b"posix-rename@openssh.com", b"limits@openssh.com"

OpenFile = Upload | Download | Folder


class Handlers:
    def __init__(self, client: Client) -> None:
        self._client = client
        self.open: dict[bytes, OpenFile] = {}
        self._numbers = count()
        # The last paths that were removed. A folder without a marker vanishes with its last file.
        self._removed: deque[str] = deque(maxlen=64)
        # Paramiko hides a failed close. Its check of the size would accept an older file.
        self._hides_failures = "paramiko" in client.info.headers["user-agent"]
        self._failed_close: dict[Place, StoreError] = {}
        self._by_kind: dict[int | bytes, Callable[[Packet], Awaitable[Reply | None]]] = {
            Kind.OPEN: self._open,
            Kind.CLOSE: self._close,
            Kind.READ: self._read,
            Kind.WRITE: self._write,
            Kind.STAT: self._stat,
            Kind.LSTAT: self._stat,
            Kind.FSTAT: self._fstat,
            Kind.SETSTAT: self._setstat,
            Kind.FSETSTAT: self._fsetstat,
            Kind.OPENDIR: self._opendir,
            Kind.READDIR: self._readdir,
            Kind.REMOVE: self._remove,
            Kind.MKDIR: self._mkdir,
            Kind.RMDIR: self._rmdir,
            Kind.REALPATH: self._realpath,
            Kind.RENAME: self._rename,
            _POSIX_RENAME: self._posix_rename,
            _LIMITS: self._limits,
        }

    async def serve(self, kind: int, packet: Packet) -> Reply:
        """The response, unless it raises a `StoreError`."""
        if kind != Kind.STAT:
            self._failed_close.clear()
        handler = self._by_kind.get(packet.string() if kind == Kind.EXTENDED else kind)
        if handler is None:
            raise OperationNotImplemented("Links and this kind of request are not supported.")
        return await handler(packet) or wire.OK

    async def abandon(self) -> None:
        """At the end of the session. A file that the client has not closed is no object."""
        while self.open:
            _, file = self.open.popitem()
            await (file.close(is_interrupted=True) if isinstance(file, Upload) else file.close())

    async def _open(self, packet: Packet) -> Reply:
        place, mode, given = self._place(packet), Mode(packet.number() & 63), packet.attributes()
        if mode & (Mode.WRITE | Mode.APPEND | Mode.CREATE | Mode.TRUNCATE):
            if self._upload_at(place) and (Mode.TRUNCATE not in mode or Mode.EXCLUSIVE in mode):
                raise InvalidRequest(f"{place.path} is already open for writing. Close it first.")
            self._require_free_handle()
            upload = await Upload.open(self._client, place, mode)
            upload.set(Attributes(modified_s=given.modified_s))
            return self._add(upload)
        if place.is_root or not place.key:
            await self._describe(place)
            raise InvalidRequest(changes.IS_FOLDER)
        entry = await self._client.call(entries.open_file, place)
        return self._add(Download(self._client, place, entry))

    async def _close(self, packet: Packet) -> None:
        file = self._file(handle := packet.string())
        try:
            if isinstance(file, Upload):
                await file.commit()
        except StoreError as error:
            if self._hides_failures:
                self._failed_close[file.place] = error
            raise
        finally:
            await self.open.pop(handle).close()

    async def _read(self, packet: Packet) -> Reply:
        file, offset, length = self._file(packet.string()), packet.number(8), packet.number()
        if not isinstance(file, Download):
            raise OperationNotImplemented("Only a file that is open just for reading can be read.")
        pieces = await file.read(offset, min(length, wire.MAX_PACKET_BYTES))
        if length and not pieces:
            return wire.EOF
        return Kind.DATA, (sum(map(len, pieces)).to_bytes(4), *pieces)

    async def _write(self, packet: Packet) -> None:
        file = self._file(packet.string())
        if not isinstance(file, Upload):
            raise AccessDenied("The file is not open for writing.")
        try:
            await file.write(packet.number(8), packet.data())
        except Exception as error:
            file.failure = error if isinstance(error, StoreError) else InternalError()
            raise

    async def _stat(self, packet: Packet) -> Reply:
        if failure := self._failed_close.pop(place := self._place(packet), None):
            raise failure
        return Kind.ATTRS, [wire.attributes(await self._describe(place))]

    async def _fstat(self, packet: Packet) -> Reply:
        return Kind.ATTRS, [wire.attributes(self._file(packet.string()).entry)]

    async def _setstat(self, packet: Packet) -> None:
        place, given = self._place(packet), packet.attributes()
        if upload := self._upload_at(place):
            await upload.change(given)
        else:
            await self._set(place, given)

    async def _fsetstat(self, packet: Packet) -> None:
        file, given = self._file(packet.string()), packet.attributes()
        if isinstance(file, Upload):
            await file.change(given)
        else:
            await self._set(file.place, given)

    async def _opendir(self, packet: Packet) -> Reply:
        return self._add(await Folder.open(self._client, self._place(packet)))

    async def _readdir(self, packet: Packet) -> Reply:
        folder = self._file(packet.string())
        if not isinstance(folder, Folder):
            raise InvalidRequest("This is a file, and not a folder.")
        found = await folder.read()
        return wire.names(found) if found else wire.EOF

    async def _remove(self, packet: Packet) -> None:
        place = self._changeable(packet)
        place.require_file_name()
        await self._client.call(changes.remove_file, place)
        self._removed.append(place.path)

    async def _mkdir(self, packet: Packet) -> None:
        if (place := self._place(packet)).is_root:
            raise InvalidRequest(changes.EXISTS)
        await self._client.call(changes.make_folder, place)

    async def _rmdir(self, packet: Packet) -> None:
        place = self._changeable(packet)
        try:
            await self._client.call(changes.remove_folder, place)
        except NoSuchKey:
            if not any(path.startswith(f"{place.path}/") for path in self._removed):
                raise
        self._removed.append(place.path)

    async def _realpath(self, packet: Packet) -> Reply:
        path, no_attributes = wire.string(self._place(packet).path.encode()), bytes(4)
        return Kind.NAME, ((1).to_bytes(4), path, path, no_attributes)

    async def _rename(self, packet: Packet, *, overwrites: bool = False) -> None:
        source, target = self._changeable(packet), self._changeable(packet)
        if source.bucket != target.bucket or not (source.key and target.key):
            raise OperationNotImplemented("Files and folders can be renamed only within a bucket.")
        for place in (source, target):
            if place.names_folder and not (await self._client.call(entries.stat, source)).is_folder:
                place.require_file_name()
        await self._client.call(changes.move, source, target=target.key, overwrites=overwrites)
        self._removed.append(source.path)

    async def _posix_rename(self, packet: Packet) -> None:
        await self._rename(packet, overwrites=True)

    async def _limits(self, packet: Packet) -> Reply:
        limits = (wire.MAX_PACKET_BYTES, wire.MAX_DATA_BYTES, wire.MAX_DATA_BYTES, MAX_HANDLES)
        return Kind.EXTENDED_REPLY, [limit.to_bytes(8) for limit in limits]

    async def _describe(self, place: Place) -> Entry:
        if place.is_root:
            return Entry()
        if upload := self._upload_at(place):
            return upload.entry
        if not place.names_folder:
            return await self._client.call(entries.stat, place)
        try:
            return await self._client.call(entries.stat_folder, place)
        except OperationNotImplemented:  # the bucket's cell runs 0.4.0
            with suppress(AccessDenied):
                return await self._client.call(entries.stat, place)
            return Entry()

    async def _set(self, place: Place, given: Attributes) -> None:
        """Uploads send permissions along with times, and for folders. Only `chmod` is refused."""
        if given.size is not None or given.modified_s is None:
            entry = await self._describe(place)
            if not entry.is_folder and given.size not in (None, entry.size):
                raise OperationNotImplemented("A stored file cannot be truncated or extended.")
            if not entry.is_folder and given.has_access and given.modified_s is None:
                raise OperationNotImplemented("Files have no owner or mode. Policies grant access.")
        if given.modified_s is not None and not place.is_root:
            await self._client.call(changes.set_time, place, modified_s=given.modified_s)

    def _place(self, packet: Packet) -> Place:
        return paths.resolve(self._client.login.root, packet.string())

    def _changeable(self, packet: Packet) -> Place:
        if (place := self._place(packet)).is_root:
            raise AccessDenied("The root folder cannot be removed or renamed.")
        for file in self.open.values():
            if isinstance(file, Upload) and f"{file.place.path}/".startswith(f"{place.path}/"):
                raise InvalidRequest(f"Close {file.place.path} first.")
        return place

    def _upload_at(self, place: Place) -> Upload | None:
        uploads = (file for file in reversed(self.open.values()) if isinstance(file, Upload))
        return next((upload for upload in uploads if upload.place == place), None)

    def _file(self, handle: bytes) -> OpenFile:
        if handle not in self.open:
            raise InvalidRequest("The file is not open.")
        return self.open[handle]

    def _require_free_handle(self) -> None:
        if len(self.open) >= MAX_HANDLES:
            raise InvalidRequest(f"A session can have {MAX_HANDLES} open files and folders.")

    def _add(self, file: OpenFile) -> Reply:
        self._require_free_handle()
        handle = b"%d" % next(self._numbers)
        self.open[handle] = file
        return Kind.HANDLE, [wire.string(handle)]
