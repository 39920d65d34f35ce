"""The tags and the ACL of a version: replaced as a whole, without a new version."""

from __future__ import annotations

from collections.abc import Mapping

from buckets.configuration.acl import Acl
from core.errors import NoSuchKey, NoSuchVersion
from objects.access.authorization import require_acl_accepted
from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.store import Store
from objects.values.validation import object_tags


async def put(store: Store, found: Found, key: str, tags: Mapping[str, str]) -> None:
    """Give the version that was looked up these tags; ETag and Last-Modified stay."""
    await amend(store, found, key, {"tags": object_tags(tags.items())})


async def put_acl(store: Store, found: Found, key: str, acl: Acl) -> None:
    """Replace the ACL of the version that was looked up."""
    require_acl_accepted(found, acl)
    await amend(store, found, key, {"acl": acl.dumps()})


async def amend(
    store: Store,
    found: Found,
    key: str,
    changed: Mapping[str, object],
    *,
    bypass_governance: bool = False,
) -> None:
    """Set columns that may change: tags, acl, the lock, replication, encryption.

    They become those of the version that was looked up, also when it is not the current one any
    more: the change came first, then.
    """
    bucket, version = found.bucket, found.version
    assert bucket is not None
    assert version is not None
    named = None if version.is_null else version.id
    row = Row(
        "amend",
        found,
        key,
        {
            "bucket_id": bucket.id,
            "key": key,
            "version_id": named,
            "expected_id": version.id,
            "set": changed,
            "bypass": bypass_governance,
        },
    )
    outcome = await store.commit(row, found)
    if outcome.outcome == "done":
        return
    if outcome.outcome in ("absent", "marker") and found.question.version is None:
        raise NoSuchKey(key=key)
    if outcome.outcome == "absent":
        raise NoSuchVersion(key=key, version_id=version.wire_id)
    raise refusal(outcome, row)
