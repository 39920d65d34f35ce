"""Making, removing and renaming files and folders. A folder with the empty key is a bucket."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from objects.access import auditing, authorization
from objects.access.requester import Requester, system
from objects.services import buckets
from objects.services.files import entries, partials
from objects.services.files.entries import MTIME, Entry
from objects.services.listings import listing
from objects.services.versions import delete, metadata, rename, write
from objects.store import Store
from objects.values.draft import Conditions, Draft
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidRequest, NoSuchKey, PreconditionFailed
from objstore_core.base.io.streams import Whole

IF_ABSENT = Conditions(if_none_match="*")
EXISTS = "A file or folder with this name already exists."
IS_FOLDER = "This is a folder, and not a file."


async def visible(store: Store, who: Requester, bucket: str, key: str) -> Entry | None:
    """None if there is nothing, or if the requester may not know."""
    with suppress(NoSuchKey, AccessDenied), auditing.probing(is_shown=False):
        return await entries.stored(store, who, bucket, key)
    return None


async def make_folder(store: Store, who: Requester, bucket: str, key: str) -> None:
    """`PreconditionFailed` if the name is taken."""
    if not key:
        _, is_new = await buckets.create(store, who, bucket, buckets.NewBucket())
    elif is_new := await visible(store, who, bucket, key) is None:
        await _put_marker(store, who, bucket, key, int(clock.timestamp()))
    if not is_new:
        raise PreconditionFailed(EXISTS)


async def remove_folder(store: Store, who: Requester, bucket: str, key: str) -> None:
    """Remove an empty folder."""
    if not key:
        await buckets.delete(store, who, bucket)
        return
    marker = f"{key}/"
    await authorization.authorize(store, who, "DeleteObject", bucket, marker)
    with auditing.probing(is_shown=False):
        page = await listing.list_objects(
            store, system(), bucket, prefix=marker, delimiter="/", limit=2
        )
    # S3 lets the marker itself hold data.
    if page.prefixes or any(name != marker or size for name, _, _, size, *_ in page.entries):
        raise InvalidRequest("The folder is not empty.")
    if not page.entries:
        if await visible(store, who, bucket, key) is None:
            raise NoSuchKey()
        raise InvalidRequest("This is a file, and not a folder.")
    await delete.delete(store, who, bucket, marker)


async def remove_file(store: Store, who: Requester, bucket: str, key: str) -> None:
    """Unlike DeleteObject, it reports a missing file to those who may know."""
    if not key:
        await entries.stored(store, who, bucket, key)
        raise InvalidRequest(IS_FOLDER)
    found = await authorization.find(store, who, bucket, key, wants_version=True)
    had_partial = await partials.discard(store, who, found, key)
    if had_partial and (found.version is None or found.version.is_marker):
        return
    with suppress(AccessDenied), auditing.probing(is_shown=False):
        if (await entries.stored(store, who, bucket, key)).is_folder:
            raise InvalidRequest(IS_FOLDER)
    await delete.delete(store, who, bucket, key)


async def move(
    store: Store, who: Requester, bucket: str, key: str, target: str, overwrites: bool
) -> None:
    """Rename atomically. Even with `overwrites`, only a file replaces a file."""
    async with auditing.renaming(store, who, bucket, key, target):
        with auditing.probing(is_shown=False):
            source = await entries.stored(store, who, bucket, key)
    if overwrites and key == target:
        return
    present = await visible(store, who, bucket, target)
    if present is not None and (present.is_folder or source.is_folder):
        raise PreconditionFailed(EXISTS)
    try:
        if source.is_folder:
            await rename.rename_prefix(store, who, bucket, f"{key}/", f"{target}/")
        else:
            condition = rename.RenameConditions() if overwrites else rename.NO_OVERWRITE
            await rename.rename(store, who, bucket, key, target, destination=condition)
    except PreconditionFailed:
        raise PreconditionFailed(EXISTS) from None


async def set_time(store: Store, who: Requester, bucket: str, key: str, modified_s: int) -> None:
    """Write a version with this modification time, which shares the present one's bytes."""
    entry = await entries.stored(store, who, bucket, key)
    # A bucket has no such time, but recursive uploads fail unless they can set it.
    if not key or entry.modified_s == modified_s:
        return
    name = f"{key}/" if entry.is_folder else key
    try:
        present = await metadata.get(store, who, bucket, name)
    except NoSuchKey:
        if not entry.is_folder:
            raise
        await _put_marker(store, who, bucket, key, modified_s)
    else:
        wanted = replace(present, metadata={**present.metadata, MTIME: str(modified_s)})
        await metadata.put(store, who, bucket, name, wanted)


async def _put_marker(store: Store, who: Requester, bucket: str, key: str, modified_s: int) -> None:
    draft = Draft(metadata={MTIME: str(modified_s)}, conditions=IF_ABSENT)
    await write.put(store, who, bucket, f"{key}/", Whole(b""), draft)
