"""Changing the columns of a version that may change, without making a new version."""

from __future__ import annotations

from collections.abc import Mapping

from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.store import Store
from objstore_core.base.errors import NoSuchKey, NoSuchVersion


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
