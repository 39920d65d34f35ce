"""Where messages and heartbeats go. Each home has a copy of the saved ones."""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from dataclasses import dataclass, field

import msgspec

from objstore_core.base import crypto, notices
from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.io.files import replace_durably

PURPOSE = "notification-address:{}"
_VERSION = 1
# A comma also separates the recipients within one URL.
_SEPARATOR = re.compile(r"""["']?[\s,;]+["']?(?=[A-Za-z][\w+.-]*://)""")


@dataclass(frozen=True)
class Address:
    """`url` is a secret. It is empty if it cannot be read, and `error` then says why."""

    name: str
    url: str = field(default="", repr=False)
    is_heartbeat: bool = False
    is_saved: bool = False
    error: str = ""

    @property
    def id(self) -> str:
        """The same on all hosts, and too short to confirm a guess of the URL."""
        return f"{self.name}/{hashlib.sha256(self.url.encode()).hexdigest()[:3]}"


class Sealed(msgspec.Struct, frozen=True):
    """A saved address, whose URL is encrypted under the master key."""

    name: str
    url: bytes
    is_heartbeat: bool

    def open(self) -> Address:
        url = None
        with suppress(StoreError, OSError):
            url = crypto.open_with(crypto.master_keys(), self.url, PURPOSE.format(self.name))
        error = "" if url else "It was saved under another master key."
        return Address(self.name, (url or b"").decode(), self.is_heartbeat, True, error)


class _Copy(msgspec.Struct):
    version: int
    addresses: list[Sealed]


def split(text: str) -> list[str]:
    """The URLs in a variable or a file. A line that begins with # is a comment."""
    lines = (line.strip() for line in text.splitlines())
    parts = (part for line in lines if line[:1] != "#" for part in _SEPARATOR.split(line))
    return list(dict.fromkeys(filter(None, (part.strip("\"', \t") for part in parts))))


def of_settings() -> list[Address]:
    """Those that this process was started with."""
    settings = config().notify
    found = [Address(f"urls.{n}", url) for n, url in enumerate(split(settings.urls), 1)]
    if file := settings.urls_file:
        try:
            urls = split(file.read_text("utf-8-sig"))
            found += [Address(f"urls_file.{n}", url) for n, url in enumerate(urls, 1)]
        except OSError, UnicodeError:
            found.append(Address("urls_file.1", error=f"{file} cannot be read as UTF-8 text."))
    urls = split(settings.heartbeat_url)
    return found + [Address(f"heartbeat_url.{n}", url, True) for n, url in enumerate(urls, 1)]


def read_copy() -> list[Sealed]:
    """The saved addresses as this host last saw them; none if the copy is damaged."""
    try:
        text = (config().home / notices.ADDRESSES_FILE).read_bytes()
        copy = msgspec.json.decode(text, type=_Copy)
    except OSError, ValueError, msgspec.DecodeError:
        return []
    return copy.addresses if copy.version == _VERSION else []


def write_copy(saved: list[Sealed]) -> None:
    """A home that takes no writes keeps its former copy."""
    if saved != read_copy():
        with suppress(OSError):
            text = msgspec.json.encode(_Copy(_VERSION, saved)) + b"\n" if saved else b""
            replace_durably(config().home / notices.ADDRESSES_FILE, text)
