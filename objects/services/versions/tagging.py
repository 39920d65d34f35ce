"""The tags of a version. They are replaced as a whole; its ETag and time stay."""

from __future__ import annotations

from collections.abc import Mapping

from objects.access.absence import Existing, authorize_existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine.amending import amend
from objects.store import Store
from objects.values.validation import object_tags


async def get(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> Existing:
    """The version, whose `tags` may be shown."""
    parameters = Parameters(version_id=version_id)
    return await authorize_existing(store, who, "GetObjectTagging", bucket, key, parameters)


async def put(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None,
    tags: Mapping[str, str],
) -> Existing:
    """Returns the version as it was."""
    parameters = Parameters(version_id=version_id, tags=tags)
    selected = await authorize_existing(store, who, "PutObjectTagging", bucket, key, parameters)
    await amend(store, selected.found, key, {"tags": object_tags(tags.items())})
    return selected


async def delete(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> Existing:
    """Returns the version as it was."""
    parameters = Parameters(version_id=version_id)
    selected = await authorize_existing(store, who, "DeleteObjectTagging", bucket, key, parameters)
    await amend(store, selected.found, key, {"tags": {}})
    return selected
