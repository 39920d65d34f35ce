"""ListObjects and ListObjectVersions."""

from __future__ import annotations

from objects.access.listings import authorize_listing
from objects.access.parameters import DEFAULT_LIMIT
from objects.access.requester import Requester
from objects.engine import owners, restore_status
from objects.engine.paging import Page as Page
from objects.engine.paging import VersionPage as VersionPage
from objects.engine.paging import objects_of, versions_of
from objects.services.large_objects.listed import show_assembled
from objects.store import Store


async def list_objects(
    store: Store,
    who: Requester,
    name: str,
    *,
    prefix: str | None = None,
    delimiter: str | None = None,
    after: str = "",
    limit: int | None = None,
    with_owners: bool = False,
    with_restores: bool = False,
) -> Page:
    """One page of current objects. None stands for a parameter that the request left out."""
    limit = None if limit is None else min(limit, DEFAULT_LIMIT)
    _, bucket = await authorize_listing(store, who, "ListObjects", name, prefix, delimiter, limit)
    most = DEFAULT_LIMIT if limit is None else limit
    page = await objects_of(store, bucket, prefix or "", delimiter or None, after, most)
    await show_assembled(store, who, bucket, page.entries, of_versions=False)
    if with_owners:
        page.owners = await owners.of_versions(store, bucket, [row[0] for row in page.entries])
    if with_restores:
        keys = [row[0] for row in page.entries]
        page.restores = await restore_status.of_versions(store, bucket, keys)
    return page


async def list_versions(
    store: Store,
    who: Requester,
    name: str,
    *,
    prefix: str | None = None,
    delimiter: str | None = None,
    after: tuple[str, str | None] = ("", None),
    limit: int | None = None,
    with_owners: bool = False,
    with_restores: bool = False,
) -> VersionPage:
    """One page of versions and delete markers, after a key and one of its version ids."""
    limit = None if limit is None else min(limit, DEFAULT_LIMIT)
    _, bucket = await authorize_listing(
        store, who, "ListObjectVersions", name, prefix, delimiter, limit
    )
    most = DEFAULT_LIMIT if limit is None else limit
    page = await versions_of(store, bucket, prefix or "", delimiter or None, *after, most)
    await show_assembled(store, who, bucket, page.entries, of_versions=True)
    if with_owners:
        page.owners = await owners.of_versions(store, bucket, [row[0] for row in page.entries])
    if with_restores:
        keys = [row[0] for row in page.entries]
        page.restores = await restore_status.of_versions(store, bucket, keys)
    return page
