"""Checks the manifests that a bucket already has, before it gets MFA Delete or an audit trail."""

from __future__ import annotations

from collections.abc import AsyncIterator
from uuid import UUID

from buckets.values import BucketView
from objects.metadata.found import Question
from objects.services.large_objects import assembly
from objects.store import Store
from objects.values import swift_headers, wire
from objstore_core.base.errors import InvalidBucketState
from objstore_core.base.io import progress
from objstore_core.django_helpers import statements

PAGE = 10_000

_SEGMENT_BUCKETS = "SELECT id, name FROM segment_buckets(%s)"
# The manifests among a page of versions, and the last version of a full page.
_MANIFESTS = """
SELECT key, rank, id, is_null, headers ? %(static)s, headers ->> %(dynamic)s FROM (
    SELECT key, rank, id, is_null, headers, row_number() OVER (ORDER BY key, rank) AS number
      FROM version WHERE same(bucket_id, %(bucket)s) AND (key, rank) > (%(key)s, %(rank)s)
     ORDER BY key, rank LIMIT %(page)s) page
 WHERE headers ? %(static)s OR headers ? %(dynamic)s OR number = %(page)s ORDER BY number
"""
_IS_UNCOVERED = """
SELECT true FROM bucket b, coalesce(manifest_bucket(b.tenant_id, b.container_name), b.id) parent
 WHERE tenant_id = %(tenant)s AND (container_name = %(container)s OR name = %(container)s)
   AND %(bucket)s NOT IN (b.id, parent)
   AND NOT EXISTS (SELECT FROM bucket_document
                    WHERE bucket_id IN (b.id, parent) AND kind = %(kind)s)
"""


async def require_covered(store: Store, bucket: BucketView, kind: str) -> None:
    """Refuse a new setting of this kind if a manifest has segments that would be without one."""
    if kind in bucket.documents:
        return
    scope = {"tenant": bucket.tenant_id, "bucket": bucket.id, "kind": kind}
    covered: set[str] = set()
    bound = await store.ask(statements.rows, _SEGMENT_BUCKETS, bucket.id)
    for bucket_id, name in [(bucket.id, bucket.name), *bound]:
        async for key, containers in _manifests(store, bucket_id, name):
            for container in sorted(containers - covered):
                if await store.ask(statements.rows, _IS_UNCOVERED, container=container, **scope):
                    raise InvalidBucketState(
                        f"A version of the Swift large object {name}/{key} has segments in"
                        f" {container}, where this setting would not apply. Turn it on there first,"
                        " or replace that version with a copy."
                    )
            covered |= containers


async def _manifests(
    store: Store, bucket_id: UUID, name: str
) -> AsyncIterator[tuple[str, set[str]]]:
    """The key of each, with the containers of its segments."""
    headers = {"static": swift_headers.STATIC, "dynamic": swift_headers.DYNAMIC}
    after = {"key": "", "rank": 0}
    while rows := await store.ask(
        statements.rows, _MANIFESTS, bucket=bucket_id, page=PAGE, **after, **headers
    ):
        for key, rank, version_id, is_null, is_static, dynamic in rows:
            progress.advance()
            after = {"key": key, "rank": rank}
            if dynamic:
                yield key, {swift_headers.dynamic_source(dynamic)[0]}
            elif is_static:
                yield key, await _listed(store, name, key, wire.shown(version_id, is_null=is_null))


async def _listed(store: object, name: str, key: str, version_id: str) -> set[str]:
    if not isinstance(store, Store):  # that of `objects.transactional` reaches no drive
        raise InvalidBucketState(
            f"`apply` cannot read the Swift large object {name}/{key} to check its segments."
            " Turn this setting on with its command first."
        )
    found = await store.look(Question(None, name, key, version_id, True))
    if found.version is None or swift_headers.STATIC not in found.version.headers:
        return set()
    listed = await assembly.load(store, found, even_if_archived=True)
    return {one.place[0] for one in listed if one.name}
