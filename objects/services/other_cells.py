"""What services ask about buckets whose home is another cell of the namespace."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Protocol, cast
from uuid import UUID

from objects.access.copies import Source
from objects.access.requester import Requester
from objects.engine.reading import Reading
from objects.metadata.found import VersionView
from objects.store import Store
from objects.values.envelope import EncryptionRequest
from objstore_core.base.db.pools import MISC
from objstore_core.base.ranges import ByteRange
from objstore_core.django_helpers import interfaces

_ELSEWHERE = """
SELECT name, cell FROM namespace_bucket
WHERE name = ANY (%s) AND cell <> (SELECT cell FROM namespace)
"""
_ACTIVE = "SELECT 1 FROM namespace_bucket WHERE name = %s AND state = 'active'"


class RemoteObject(Protocol):
    """A version in another cell that the requester may copy. That cell decrypts it."""

    version: VersionView
    # None if its bucket never had versioning.
    shown_version: str | None
    encryption: EncryptionRequest | None

    async def open(self, store: Store, part: ByteRange | None = None) -> Reading: ...


class OtherCells(Protocol):
    """The other cell authorizes each of these."""

    async def find_source(
        self,
        store: Store,
        who: Requester,
        cell: str,
        source: Source,
        *,
        conditions: Mapping[str, str],
        source_key: bytes | None,
        kind: str,
        copies_tags: bool,
    ) -> RemoteObject: ...

    async def run_item(
        self, store: Store, who: Requester, cell: str, item: dict[str, Any], dry_run: bool
    ) -> tuple[str, str | None]:
        """One item of a batch: its status, and the id of the version that it made."""

    async def next_seq(self, store: Store, cell: str) -> int | None:
        """The next value of the cell's `version_seq`, or None if its release cannot tell."""

    async def delete_listed(
        self, store: Store, who: Requester, cell: str, bucket: str, key: str
    ) -> None:
        """One path of Swift's bulk delete: an object, or without a key the bucket."""

    async def totals(self, store: Store, homes: Mapping[UUID, str]) -> dict[UUID, dict[str, int]]:
        """The usage of buckets, without those whose cell is unreachable. The caller authorizes."""


async def homes_elsewhere(store: Store, names: Collection[str]) -> dict[str, str]:
    """The cells of those buckets that are not at home here."""
    storable = [name for name in names if "\0" not in name]
    return dict(await store.lanes.fetch(MISC, _ELSEWHERE, (storable,)))


async def has_bucket(store: Store, name: str) -> bool:
    """Whether the namespace has it. While it changes its home, no cell may find it."""
    return bool(await store.lanes.fetch(MISC, _ACTIVE, (name,)))


def connect() -> OtherCells:
    return cast("OtherCells", interfaces.NAMESPACE_OBJECTS.load())
