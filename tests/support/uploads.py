"""Multipart uploads of a namespace, in few words."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from objects.engine import copying
from objects.metadata import queries
from objects.services.multipart_uploads import multipart
from objects.values import wire
from objects.values.draft import UNCONDITIONAL, Conditions, Draft, Written
from objstore_core.base.io.streams import Whole
from tests.support.namespace import Namespace, acting


@dataclass(frozen=True)
class Listed:
    """A part as Complete lists it."""

    number: int
    etag: str
    checksums: dict[str, str] = field(default_factory=dict)


class Upload:
    """One upload of a namespace, in few words."""

    def __init__(self, space: Namespace, key: str, upload_id: str) -> None:
        self.space = space
        self.key = key
        self.id = upload_id

    async def send(self, number: int, content: bytes, **draft: Any) -> Listed:
        found = await self.space.look(wants_version=False)
        written = await multipart.upload_part(
            self.space.store,
            *acting(found),
            self.key,
            self.id,
            number,
            Whole(content),
            Draft(**draft),
        )
        return Listed(number, written.etag)

    async def complete(
        self, *parts: Listed, conditions: Conditions = UNCONDITIONAL, **claims: Any
    ) -> Written:
        found = await self.space.look(wants_version=False)
        return await multipart.complete(
            self.space.store,
            *acting(found),
            self.key,
            self.id,
            parts,
            conditions=conditions,
            **claims,
        )

    async def abort(self) -> None:
        found = await self.space.look(wants_version=False)
        await multipart.abort(self.space.store, *acting(found), self.key, self.id)


async def begin(
    space: Namespace,
    key: str = "big",
    algorithm: str | None = None,
    kind: str | None = None,
    **draft: Any,
) -> Upload:
    found = await space.look(wants_version=False)
    created = await multipart.create(
        space.store,
        *acting(found),
        key,
        Draft(**draft),
        checksum_algorithm=algorithm,
        checksum_type=kind,
    )
    upload_id = created.upload_id
    return Upload(space, key, upload_id)


async def leftovers(space: Namespace) -> tuple[int, int]:
    """Parts, and extents of parts, of this bucket's uploads."""
    rows = await space.sql(
        "SELECT count(DISTINCT p.id), count(e.id) FROM part p JOIN upload u ON u.id = p.upload_id"
        " JOIN bucket b ON b.id = u.bucket_id LEFT JOIN extent e ON e.part_id = p.id"
        " WHERE b.name = %s",
        space.bucket,
    )
    return rows[0][0], rows[0][1]


async def copy_part(space, source, target, key, upload_id, number, part) -> Written:
    """Copy from a version that was looked up earlier."""
    store = space.store
    upload = await queries.upload(store.lanes, wire.upload_id(upload_id), target.bucket.id, key)
    return await copying.part_copy(store, source, target, upload, number, part)
