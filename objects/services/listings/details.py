"""The tags and metadata of a page of listed versions, in one query.

Each version is authorized by itself, as a HeadObject and a GetObjectTagging would be.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from objects.access import authorization
from objects.access.parameters import DEFAULT_LIMIT, Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found, VersionView
from objects.services.listings.search import COLUMNS
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import InvalidArgument, NoSuchBucket
from objstore_core.base.names import check_key

# A key and a version id, or None for its current version.
Name = tuple[str, str | None]

# The same three ways to find a version as `find_any` in objects/sql/lookup.sql.
_VERSIONS = f"""
SELECT asked.place, v.*
  FROM unnest(%(keys)s::text[], %(ids)s::uuid[]) WITH ORDINALITY AS asked (name, wanted, place),
  LATERAL (SELECT {COLUMNS} FROM (
      (SELECT * FROM version WHERE asked.wanted IS NULL
          AND same(bucket_id, %(bucket)s) AND same(key, asked.name) ORDER BY rank LIMIT 1)
      UNION ALL
      (SELECT * FROM version WHERE same(id, asked.wanted)
          AND (bucket_id = %(bucket)s AND key = asked.name AND NOT is_null) IS TRUE OFFSET 0)
      UNION ALL
      SELECT * FROM null_version(%(bucket)s, asked.name) WHERE asked.wanted = %(null)s) one) v
"""


@dataclass(frozen=True, slots=True)
class Details:
    """A part is None if the caller may not read it, or the version is gone or a delete marker."""

    tags: dict[str, str] | None = None
    headers: dict[str, str] | None = None
    metadata: dict[str, str] | None = None


async def describe(
    store: Store, who: Requester, bucket: str, names: Sequence[Name]
) -> list[Details]:
    """The details of each version, in order."""
    if len(names) > DEFAULT_LIMIT:
        raise InvalidArgument(f"At most {DEFAULT_LIMIT} objects can be described at once.")
    found = await authorization.find(store, who, bucket)
    if found.bucket is None:
        raise NoSuchBucket(bucket_name=bucket)
    values = {
        "bucket": found.bucket.id,
        "keys": [check_key(key) for key, _ in names],
        "ids": [wire.version_id(version) if version else None for _, version in names],
        "null": wire.NULL_ID,
    }
    details = [Details()] * len(names)
    for place, _, *row in await store.lanes.fetch(LISTING, _VERSIONS, values):
        details[place - 1] = _visible(found, who, names[place - 1], VersionView(tuple(row)))
    return details


def _visible(found: Found, who: Requester, name: Name, version: VersionView) -> Details:
    if version.is_marker:
        return Details()
    key, parameters = name[0], Parameters(version_id=name[1])
    candidate = Found(found.question, found.caller, found.bucket, version, {})
    has_tags = authorization.allows(candidate, who, "GetObjectTagging", key, parameters)
    tags = version.tags if has_tags else None
    if not authorization.allows(candidate, who, "HeadObject", key, parameters):
        return Details(tags)
    return Details(tags, version.headers, version.metadata)
