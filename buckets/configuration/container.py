"""What a bucket has as a Swift container: metadata, and read and write ACLs."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Self
from urllib.parse import urlsplit

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.principal import Caller

MAX_NAME_BYTES = 256
MAX_META_COUNT = 90
MAX_META_NAME_BYTES = 128
MAX_META_VALUE_BYTES = 256
MAX_META_BYTES = 2048


def check_metadata(metadata: dict[str, str]) -> None:
    """Swift's limits on the metadata of an account, a container or an object."""
    for name, value in metadata.items():
        if not name:
            raise InvalidArgument("Metadata name cannot be empty")
        if len(name) > MAX_META_NAME_BYTES:
            raise InvalidArgument(f"Metadata name too long; max {MAX_META_NAME_BYTES}")
        if len(value) > MAX_META_VALUE_BYTES:
            raise InvalidArgument(f"Metadata value longer than {MAX_META_VALUE_BYTES}: {name}")
    if len(metadata) > MAX_META_COUNT:
        raise InvalidArgument(f"Too many metadata items; max {MAX_META_COUNT}")
    if sum(len(name) + len(value) for name, value in metadata.items()) > MAX_META_BYTES:
        raise InvalidArgument(f"Total metadata too large; max {MAX_META_BYTES}")


@dataclass(frozen=True)
class ContainerMetadata(Document):
    """Values are header text, one Latin-1 character for each byte."""

    KIND = "container_metadata"

    items: dict[str, str]

    def dumps(self) -> str:
        return json.dumps({"items": self.items})

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(json.loads(text)["items"])


@dataclass(frozen=True, kw_only=True)
class Grantees:
    """One of the two ACLs. `text` is as it was set; the rest is what it meant at that time."""

    text: str = ""
    # The canonical ids of whole tenants, and the ids of single users with their tenant's.
    tenants: list[str] = field(default_factory=list)
    users: dict[str, str] = field(default_factory=dict)
    # `*`, a host, or `.domain`; with a leading `-` it refuses. The last match decides.
    referrers: list[str] = field(default_factory=list)
    allows_public_listing: bool = False

    @property
    def is_public(self) -> bool:
        """Anybody can send any Referer header, so every referrer grant is public."""
        return any(not pattern.startswith("-") for pattern in self.referrers)

    def names(self, caller: Caller) -> bool:
        return caller.canonical_id in self.tenants or str(caller.user_id) in self.users

    def admits_referrer(self, referer: str) -> bool:
        try:
            host = urlsplit(referer).hostname or ""
        except ValueError:
            host = ""
        for pattern in reversed(self.referrers):
            wanted = pattern.removeprefix("-")
            if wanted in ("*", host) or (wanted.startswith(".") and host.endswith(wanted)):
                return wanted == pattern
        return False


@dataclass(frozen=True)
class ContainerAcl(Document):
    """`X-Container-Read` and `X-Container-Write`. They count on every API."""

    KIND = "container_acl"

    read: Grantees = field(default_factory=Grantees)
    write: Grantees = field(default_factory=Grantees)

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        stored = json.loads(text)
        return cls(Grantees(**stored["read"]), Grantees(**stored["write"]))
