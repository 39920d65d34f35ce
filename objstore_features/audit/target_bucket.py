"""Writes and reads a trail's files in a bucket of this cell."""

from __future__ import annotations

from buckets.configuration.object_lock import DefaultRetention
from buckets.values import BucketView
from objects.access import authorization
from objects.engine import reading, writing
from objects.metadata.found import Found
from objects.services.access_logs import targets
from objects.store import Store
from objects.values.draft import Draft
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import InvalidTargetBucketForLogging
from objstore_core.base.io.streams import Whole
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.tenants.principal import SYSTEM
from objstore_features.audit import format
from objstore_features.audit.checking import Scan
from objstore_features.audit.models import Trail

_FILES = """
SELECT key, array_agg(CASE WHEN is_null THEN 'null' ELSE replace(id::text, '-', '') END
                      ORDER BY rank DESC)
  FROM version WHERE same(bucket_id, %s) AND key > %s AND key < %s GROUP BY key
    ORDER BY key LIMIT 16
"""


def require_locked(target: BucketView) -> None:
    """Raise unless the bucket locks every new object."""
    if not target.object_lock or target.configuration.get(DefaultRetention) is None:
        raise InvalidTargetBucketForLogging(
            f"The target bucket {target.name} needs Object Lock with a default retention."
        )


async def write(store: Store, trail: Trail, name: str, content: str) -> None:
    """Store one file. A repeated call adds an identical version."""
    settings, name = trail.settings, trail.folder + name

    def check(fresh: Found) -> None:
        target = _target(trail, fresh)
        if target.suspended:
            raise InvalidTargetBucketForLogging("The target bucket's tenant is suspended.")
        require_locked(target)
        targets.require_accepted(trail, target, settings.target_prefix, name)

    found = await authorization.look_up(store, SYSTEM.key_id, settings.target_bucket)
    authorization.check_now_and_at_commit(found, check)
    body, draft = Whole(content.encode()), Draft(headers={"content-type": "application/x-ndjson"})
    with acting_as(RequestContext("DeliverAuditFile", origin="job")):
        await writing.put(store, found, settings.target_prefix + name, body, draft)


async def scan_page(store: Store, trail: Trail, scan: Scan) -> Scan:
    """Check every version of the next few files. At the end, `scan.after` stays as it is."""
    settings = trail.settings
    found = await authorization.look_up(store, SYSTEM.key_id, settings.target_bucket)
    target, folder = _target(trail, found), settings.target_prefix + trail.folder
    bounds = (target.id, folder + scan.after, folder.removesuffix("/") + "0")
    for key, version_ids in await store.lanes.fetch(MISC, _FILES, bounds):
        scan.after = name = key.removeprefix(folder)
        original, is_hidden = None, False
        for version_id in version_ids:
            content = await _read(store, target.name, key, version_id)
            is_hidden = content is None
            if content is not None and original is None:
                scan.add(name, original := content)
            elif content not in (None, original):
                scan.report(f"{name} was overwritten by version {version_id}.")
        newest = scan.chains.get(name.partition("/")[0], {}).get("time", "")
        if is_hidden and newest >= scan.since:
            scan.report(f"{name} is hidden by a delete marker.")
    return scan


def _target(trail: Trail, found: Found) -> BucketView:
    settings = trail.settings
    if found.bucket is None or found.bucket.account_id != settings.target_account:
        raise InvalidTargetBucketForLogging(
            f"The target bucket {settings.target_bucket} was deleted."
        )
    return found.bucket


async def _read(store: Store, bucket: str, key: str, version_id: str) -> bytes | None:
    """None for a delete marker, and empty for what is too large to be a trail's file."""
    version = (await authorization.look_up(store, SYSTEM.key_id, bucket, key, version_id)).version
    if version is None or version.is_marker:
        return None
    if version.size > format.MAX_FILE_BYTES:
        return b""
    opened, content = await reading.open_version(store, version), bytearray()
    try:
        if opened.whole is not None:
            return bytes(opened.whole)
        while piece := await opened.next():
            content += piece
    finally:
        await opened.close()
    return bytes(content)
