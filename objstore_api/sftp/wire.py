"""The packets of SFTP version 3, and of the OpenSSH extensions that the server has."""

from __future__ import annotations

import stat
import struct
import time
from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum, IntFlag

from objects.services.files.entries import Entry
from objstore_core.base import clock, errors
from objstore_core.base.errors import BadRequest, StoreError

MAX_PACKET_BYTES = 1 << 20
# With its header, this stays below the 256 KiB that OpenSSH accepts.
MAX_DATA_BYTES = 255 << 10
_SIZE, _OWNER, _PERMISSIONS, _TIMES = 1, 2, 4, 8
_HALF_YEAR_S = 182 * 86400

# The type of a response, and what follows the request's id.
Reply = tuple[int, Sequence[bytes | memoryview]]


class Kind(IntEnum):
    INIT = 1
    VERSION = 2
    OPEN = 3
    CLOSE = 4
    READ = 5
    WRITE = 6
    LSTAT = 7
    FSTAT = 8
    SETSTAT = 9
    FSETSTAT = 10
    OPENDIR = 11
    READDIR = 12
    REMOVE = 13
    MKDIR = 14
    RMDIR = 15
    REALPATH = 16
    STAT = 17
    RENAME = 18
    STATUS = 101
    HANDLE = 102
    DATA = 103
    NAME = 104
    ATTRS = 105
    EXTENDED = 200
    EXTENDED_REPLY = 201


class Status(IntEnum):
    OK = 0
    EOF = 1
    NO_SUCH_FILE = 2
    PERMISSION_DENIED = 3
    FAILURE = 4
    BAD_MESSAGE = 5
    UNSUPPORTED = 8


class Mode(IntFlag):
    READ = 1
    WRITE = 2
    APPEND = 4
    CREATE = 8
    TRUNCATE = 16
    EXCLUSIVE = 32


@dataclass(slots=True)
class Attributes:
    """What a client wants to set. `has_access` stands for an owner or permissions."""

    size: int | None = None
    modified_s: int | None = None
    has_access: bool = False


class Packet:
    """A request, read field by field. `BadRequest` if it ends too early."""

    def __init__(self, content: memoryview) -> None:
        self._rest = content

    def number(self, size_bytes: int = 4) -> int:
        return int.from_bytes(self._take(size_bytes))

    def data(self) -> memoryview:
        return self._take(self.number())

    def string(self) -> bytes:
        return bytes(self.data())

    def attributes(self) -> Attributes:
        flags = self.number()
        given = Attributes(has_access=bool(flags & (_OWNER | _PERMISSIONS)))
        if flags & _SIZE:
            given.size = self.number(8)
        if flags & _OWNER:
            self._take(8)
        if flags & _PERMISSIONS:
            self._take(4)
        if flags & _TIMES:
            _accessed_s, given.modified_s = self.number(), self.number()
        return given

    def _take(self, size: int) -> memoryview:
        if size > len(self._rest):
            raise BadRequest("The SFTP packet is incomplete.")
        taken, self._rest = self._rest[:size], self._rest[size:]
        return taken


def encode(request_id: int, reply: Reply) -> bytes:
    """A whole packet."""
    kind, fields = reply
    return b"".join((struct.pack(">IBI", 5 + sum(map(len, fields)), kind, request_id), *fields))


def string(value: bytes) -> bytes:
    """A field with its length."""
    return len(value).to_bytes(4) + value


def status(code: Status, message: str) -> Reply:
    """The response to a request without a result."""
    return Kind.STATUS, (code.to_bytes(4), string(message.encode(errors="replace")), string(b"en"))


OK, EOF = status(Status.OK, ""), status(Status.EOF, "End of file")


def status_of(error: StoreError) -> tuple[Status, str]:
    """The code and the message that a client gets."""
    if isinstance(error, errors.NoSuchKey | errors.NoSuchBucket):
        return Status.NO_SUCH_FILE, "No such file or folder."
    if isinstance(error, errors.UnknownOutcome):
        return Status.FAILURE, error.says
    message = error.public.says if error.seen_as else error.message
    if isinstance(error, errors.OperationNotImplemented):
        return Status.UNSUPPORTED, message
    if isinstance(error, BadRequest):
        return Status.BAD_MESSAGE, message
    has_reason = isinstance(error, errors.QuotaExceeded | errors.InvalidObjectState)
    if (error.public.status == 403 and not has_reason) or isinstance(error, errors.ExpiredToken):
        return Status.PERMISSION_DENIED, message
    return Status.FAILURE, message


def attributes(entry: Entry) -> bytes:
    """The size, permissions and times."""
    flags, modified_s = _SIZE | _PERMISSIONS | _TIMES, _modified_s(entry)
    return struct.pack(">IQIII", flags, entry.size or 0, _mode(entry), modified_s, modified_s)


def names(entries: Sequence[Entry]) -> Reply:
    """A part of a folder's listing."""
    fields = [len(entries).to_bytes(4)]
    for entry in entries:
        fields += (string(entry.name.encode()), string(_long_name(entry)), attributes(entry))
    return Kind.NAME, fields


def _mode(entry: Entry) -> int:
    return stat.S_IFDIR | 0o755 if entry.is_folder else stat.S_IFREG | 0o644


def _modified_s(entry: Entry) -> int:
    """A folder without a time may have just changed, so clients must not skip it as old."""
    return int(clock.timestamp()) if entry.modified_s is None else entry.modified_s


def _long_name(entry: Entry) -> bytes:
    modified_s = _modified_s(entry)
    is_recent = abs(clock.timestamp() - modified_s) < _HALF_YEAR_S
    date = time.strftime("%b %e %H:%M" if is_recent else "%b %e  %Y", time.gmtime(modified_s))
    mode = stat.filemode(_mode(entry))
    return f"{mode} 1 objstore objstore {entry.size or 0:12} {date} {entry.name}".encode()
