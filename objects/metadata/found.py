"""What one look-up finds: who asks, which bucket, which version, and where its bytes are.

Plain slots classes: one of each is made per request. Callers and buckets come from caches and are
never changed; locations are hints with an epoch.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any
from uuid import UUID

import orjson

from buckets.values import BucketView as BucketView
from objects.values import wire
from objects.values.envelope import Envelope
from objects.values.lock_state import UNLOCKED, Lock
from objects.values.tier_state import UNTIERED, Tiering
from objstore_core.tenants.principal import Caller
from storage_nodes.located import Located

if TYPE_CHECKING:
    from objects.metadata.long_lists import Lists

_EMPTY: dict[str, str] = {}
# Number, size, checksum.
Part = tuple[int, int, str | None]


class Question:
    """What a request needs to know. `version_id` as the client wrote it; `key` is None when no
    version is wanted.
    """

    __slots__ = ("access_key", "bucket", "key", "version")

    def __init__(
        self,
        access_key: str | None = None,
        bucket: str | None = None,
        key: str | None = None,
        version_id: str | None = None,
        wants_version: bool = False,
    ) -> None:
        # A name the database cannot hold is of nothing that exists; it must not fail others'
        # questions.
        self.access_key = access_key if access_key is None or "\0" not in access_key else ""
        self.bucket = bucket if bucket is None or "\0" not in bucket else ""
        self.key = key if wants_version and key is not None and "\0" not in key else None
        self.version: UUID | None = None
        if version_id is not None and self.key is not None:
            self.version = wire.version_id(version_id)


@lru_cache(maxsize=10_000)
def _segment(text: str) -> UUID:
    """A segment's id. The small objects of one time lie in few segments."""
    return UUID(hex=text)


def locations_of(text: str | None) -> list[Located]:
    """The extents of a look-up's answer, each with its segment as it was seen."""
    if not text:
        return []
    return [Located(_segment(segment), *rest) for segment, *rest in orjson.loads(text)]


class VersionView:
    """One version of a key. Everything but tags, lock and placement is fixed for good.

    `long` has the parts and locations where they were too many for the look-up.
    """

    __slots__ = (
        "_checksums",
        "_extra",
        "_located",
        "_locations",
        "etag",
        "headers",
        "id",
        "is_latest",
        "is_marker",
        "is_null",
        "last_modified",
        "long",
        "metadata",
        "parts",
        "size",
        "storage_class",
        "storage_policy",
        "tags",
    )

    def __init__(self, row: tuple[Any, ...], long: Lists | None = None) -> None:
        self.id: UUID
        self.is_latest: bool
        self.is_marker: bool
        self.is_null: bool
        self.size: int
        self.etag: str
        self.last_modified: datetime
        self.storage_class: str
        self.storage_policy: str
        self._extra: str | dict[str, Any] | None
        (
            self.id, self.is_latest, self.is_marker, self.is_null, self.size, self.etag,
            self.last_modified, headers, metadata, tags, self._checksums, parts,
            self.storage_class, self.storage_policy, self._extra, self._located,
        ) = row  # fmt: skip
        self.long = long
        self._locations: list[Located] | None = None
        self.headers: dict[str, str] = _EMPTY if headers == "{}" else orjson.loads(headers)
        self.metadata: dict[str, str] = _EMPTY if metadata == "{}" else orjson.loads(metadata)
        self.tags: dict[str, str] = _EMPTY if tags == "{}" else orjson.loads(tags)
        self.parts: list[Part] | None = parts and orjson.loads(parts)
        if long is not None:
            self.parts, self._locations = long.parts, long.locations

    @property
    def wire_id(self) -> str:
        return wire.NULL if self.is_null else self.id.hex

    @property
    def checksums(self) -> dict[str, str] | None:
        """algorithm, type, value; None where none was computed."""
        return orjson.loads(self._checksums) if self._checksums else None

    def forget_checksums(self) -> None:
        """For a copy of this view that describes other bytes."""
        self._checksums = None

    @property
    def extra(self) -> dict[str, Any]:
        """acl, owner_id, lock_mode, lock_until, lock_hold, replication, encryption: mostly none of
        it."""
        if isinstance(self._extra, str):
            self._extra = orjson.loads(self._extra)
        return self._extra or {}

    @property
    def encryption(self) -> Envelope | None:
        return Envelope.from_json(self.extra.get("encryption")) if self._extra else None

    @property
    def stored_size(self) -> int:
        """The length of its extents or remote copy, which encryption adds to."""
        envelope = self.encryption
        return self.size if envelope is None else envelope.stored_size

    @property
    def lock(self) -> Lock:
        return Lock.from_columns(self.extra) if self._extra else UNLOCKED

    @property
    def acl(self) -> str | None:
        """The canned ACL it was written with."""
        return self.extra.get("acl") if self._extra else None

    @property
    def replication(self) -> str | None:
        """PENDING, COMPLETED, FAILED or REPLICA."""
        return self.extra.get("replication") if self._extra else None

    @property
    def tiering(self) -> Tiering:
        state = self.extra.get("tiering") if self._extra else None
        return Tiering(**state) if state else UNTIERED

    @property
    def locations(self) -> list[Located]:
        """Where its bytes are, in order."""
        if self._locations is None:
            self._locations = locations_of(self._located)
        return self._locations


class Found:
    """The answer to one question, and what a commit needs to check that it still holds.

    `is_remembered`: nobody was asked; it is what earlier look-ups found.
    """

    __slots__ = ("bucket", "caller", "check", "decision", "is_remembered", "question", "version")

    def __init__(
        self,
        question: Question,
        caller: Caller | None,
        bucket: BucketView | None,
        version: VersionView | None,
        decision: dict[str, Any],
        *,
        is_remembered: bool = False,
    ) -> None:
        self.question = question
        self.is_remembered = is_remembered
        self.caller = caller
        self.bucket = bucket
        self.version = version
        # The revisions decided with, as the commit function re-checks them; shared between
        # requests.
        self.decision = decision
        # Decides again with fresh findings, raising what the request is refused with. Set by who
        # decided.
        self.check: Callable[[Found], None] | None = None
