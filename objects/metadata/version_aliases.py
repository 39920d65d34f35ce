"""Finds an imported version by the id that it had at MinIO.

Nothing is stored for that: the id here ends in a digest of the source's id, which is computed again
for each imported version of the key. See docs/formats/replication.md.
"""

from __future__ import annotations

import hashlib
from uuid import UUID

from objects.values import wire
from objstore_core.base.db.pools import LISTING, Lanes

# The text is the one that `digest` hashes. A stored ETag has nothing that `repr` would escape.
_FIND = """
    SELECT v.id FROM bucket_revisions(%s) b, LATERAL (
        SELECT id FROM version WHERE same(bucket_id, b.id) AND same(key, %s)
           AND (ordinal IS NOT NULL AND substr(uuid_send(coalesce(source_id, id)), 7) = substr(
               sha256(convert_to(format(%s, b.id, %s::text, etag), 'UTF8')), 1, 10)) IS TRUE
         ORDER BY rank LIMIT 1) v
"""
_TEXT = "('%s', %s, '%s')"


def digest(bucket_id: UUID, key: str, source_id: str, etag: str) -> bytes:
    """The last ten bytes of an imported version's id."""
    return hashlib.sha256(repr((str(bucket_id), key, source_id, etag)).encode()).digest()[:10]


async def resolve(lanes: Lanes, bucket: str, key: str, alias: str) -> UUID:
    """The version's id here; `wire.UNKNOWN_ID` if the key has no such version."""
    rows = await lanes.fetch(LISTING, _FIND, (bucket, key, _TEXT, f"{key!r}, {alias!r}"))
    return rows[0][0] if rows else wire.UNKNOWN_ID
