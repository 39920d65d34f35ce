"""Committing renames (sql/rename.sql), and recognizing one that a client sends again."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import orjson

from buckets.values import BucketView
from objects.encryption import data_keys
from objects.metadata import queries
from objects.metadata.commits import Outcome, Row
from objects.metadata.found import VersionView
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING, MISC
from objstore_core.base.errors import IdempotencyParameterMismatch

# After these outcomes nothing has changed, and the rename is planned again.
STALE = frozenset({"changed", "closed", "moved"})

_BY_TOKEN = "SELECT version_id, is_null, arguments FROM object_rename WHERE token = %s"


class PlannedRename(NamedTuple):
    """`put` gives the new version's id, key, owner, ACL and lock. The rest is the source's."""

    source: VersionView
    put: Row
    delete: Row


class Token(NamedTuple):
    """Digests of a client token with its user and bucket, and of the request's arguments."""

    token: str
    arguments: str


class Renamed(NamedTuple):
    """`version_id` is that of the new name, which is `null` unless versioning is enabled."""

    version_id: str


async def commit(
    store: Store,
    renames: Sequence[PlannedRename],
    *,
    token: Token | None = None,
    prefix: str | None = None,
    empty_prefix: str | None = None,
) -> tuple[Outcome, int]:
    """Commit all or none, under the first one's decision. Also returns which one was refused.

    The sources must be all the objects under `prefix`, and then `empty_prefix` must have none.
    """
    first = renames[0].put
    store.refuse_growth([first])
    request = {
        "decision": first.decision,
        "context": first.context,
        "prefix": prefix,
        "empty_prefix": empty_prefix,
        "renames": [await _describe(store, one) for one in renames],
        **(token._asdict() if token else {}),
    }
    return await store.commits.commit_renames(orjson.dumps(request))


def result(bucket: BucketView, planned: PlannedRename) -> Renamed:
    """What a committed rename has made."""
    return Renamed(wire.shown(planned.put.body["id"], is_null=bucket.versioning != "Enabled"))


async def earlier_result(store: Store, token: Token) -> Renamed | None:
    """The result of the rename that has used this token, if one has."""
    row = await store.lanes.fetch_one(MISC, _BY_TOKEN, (token.token,))
    if row is None:
        return None
    if row[2] != token.arguments:
        raise IdempotencyParameterMismatch()
    await queries.reach_standby(store.lanes)
    return Renamed(wire.shown(row[0], is_null=row[1]))


async def folder_keys(store: Store, bucket: BucketView, prefix: str, limit: int) -> list[str]:
    """The first keys under a prefix that ends in a slash."""
    query = "SELECT * FROM folder_keys(%s, %s, %s)"
    return [key for (key,) in await store.lanes.fetch(LISTING, query, (bucket.id, prefix, limit))]


async def _describe(store: Store, planned: PlannedRename) -> dict[str, Any]:
    source = planned.source
    envelope = source.encryption and await data_keys.rewrap(store, source.encryption)
    return {
        "source": source.id,
        "tags": source.tags,
        "acl": source.acl,
        "encryption": envelope and envelope.to_json(),
        "put": planned.put.body,
        "conditions": planned.put.conditions or {},
        "delete": planned.delete.body,
    }
