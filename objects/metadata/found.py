"""What one look-up finds: who asks, which bucket, which version, and where its bytes are.

A question and its answer are made for each request. Callers, buckets and versions come from caches
and are never changed; locations are hints with an epoch.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import cached_property, lru_cache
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
    from objects.values.chunks import SingleChunkDecryptor

_EMPTY: dict[str, str] = {}
# Number, size, checksum.
Part = tuple[int, int, str | None]


class Question:
    """What a request needs to know. `version_id` as the client wrote it; `key` is None when no
    version is wanted.
    """

    __slots__ = ("access_key", "alias", "bucket", "key", "version")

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
        # For an alias, the look-up sets `version`.
        self.alias: str | None = None
        if version_id is not None and self.key is not None:
            self.alias = version_id if wire.is_alias(version_id) else None
            self.version = wire.UNKNOWN_ID if self.alias else wire.version_id(version_id)

    def is_about(self, version_id: str) -> bool:
        """Whether it names this version in the same way."""
        if wire.is_alias(version_id):
            return self.alias == version_id
        return bool(version_id) and self.version == wire.version_id(version_id)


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
        "__dict__",
        "_checksums",
        "_located",
        "_locations",
        "decryptor",
        "etag",
        "extra",
        "headers",
        "id",
        "is_latest",
        "is_marker",
        "is_null",
        "last_modified",
        "long",
        "metadata",
        "modified_s",
        "parts",
        "rendered",
        "size",
        "storage_class",
        "storage_policy",
        "tags",
        "text_length",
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
        (
            self.id, self.is_latest, self.is_marker, self.is_null, self.size, self.etag,
            self.last_modified, headers, metadata, tags, self._checksums, parts,
            self.storage_class, self.storage_policy, extra, self._located,
        ) = row  # fmt: skip
        self.long = long
        self.modified_s = self.last_modified.timestamp()
        self._locations: list[Located] | None = None
        self.headers: dict[str, str] = _EMPTY if headers == "{}" else orjson.loads(headers)
        self.metadata: dict[str, str] = _EMPTY if metadata == "{}" else orjson.loads(metadata)
        self.tags: dict[str, str] = _EMPTY if tags == "{}" else orjson.loads(tags)
        self.parts: list[Part] | None = parts and orjson.loads(parts)
        if long is not None:
            self.parts, self._locations = long.parts, long.locations
        # acl, owner_id, the lock, tiering, replication and encryption. Empty for most versions.
        self.extra: dict[str, Any] = orjson.loads(extra) if isinstance(extra, str) else extra or {}
        if not extra:
            self.encryption, self.lock, self.tiering = None, UNLOCKED, UNTIERED
        # Of the columns that can be long.
        self.text_length = len(f"{headers}{metadata}{tags}{parts}{extra}{self._located}")
        # The last S3 response's `Readable.variable_headers`, and all of its headers as bytes.
        self.rendered: tuple[dict[str, str], list[tuple[bytes, bytes]]] | None = None
        # With the reference of the local KMS key that unwrapped its data key.
        self.decryptor: tuple[str, SingleChunkDecryptor] | None = None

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

    @cached_property
    def encryption(self) -> Envelope | None:
        return Envelope.from_json(self.extra.get("encryption"))

    @property
    def stored_size(self) -> int:
        """The length of its extents or remote copy, which encryption adds to."""
        envelope = self.encryption
        return self.size if envelope is None else envelope.stored_size

    @cached_property
    def lock(self) -> Lock:
        return Lock.from_columns(self.extra)

    @property
    def acl(self) -> str | None:
        """The canned ACL it was written with."""
        return self.extra.get("acl")

    @property
    def replication(self) -> str | None:
        """PENDING, COMPLETED, FAILED or REPLICA."""
        return self.extra.get("replication")

    @cached_property
    def tiering(self) -> Tiering:
        state = self.extra.get("tiering")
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
