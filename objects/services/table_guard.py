"""Keeps batches, restores, lifecycle and tiering from breaking the tables of an Iceberg warehouse.

The current version of a key in a table's location is never removed, replaced or archived by them.
Requests for single objects, and DeleteObjects, pass: engines maintain their tables with those.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field

from buckets.storage_classes import ClassView
from buckets.values import BucketView
from objects import blocking
from objects.metadata.found import Question
from objects.store import Store
from objstore_core.base.errors import InvalidRequest, StoreError
from objstore_core.django_helpers import interfaces

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Guard:
    """Both maps lead from a folder's prefix to what uses it, such as `table sales.orders`."""

    locations: Mapping[str, str] = field(default_factory=dict)
    # Every query and commit reads these, so they stay in their storage class.
    metadata_folders: Mapping[str, str] = field(default_factory=dict)

    def protects(self, key: str) -> bool:
        """Whether a table or view may need the key's current version."""
        return _user_of(self.locations, key) is not None

    def allows_transition(self, key: str, target: ClassView) -> bool:
        """Data files can go to any class that is read without a restore."""
        folders = self.locations if is_archive(target) else self.metadata_folders
        return _user_of(folders, key) is None


_NOTHING = Guard()
_EVERYTHING = Guard({"": "catalog"}, {"": "catalog"})


def is_archive(storage_class: ClassView) -> bool:
    """Whether its objects must be restored before they can be read."""
    return storage_class.is_remote and not storage_class.read_through


async def load(store: Store, bucket: BucketView) -> Guard:
    """It reads nothing unless the bucket is a warehouse."""
    if not bucket.plan.is_warehouse:
        return _NOTHING
    guard: Guard = await interfaces.TABLE_LOCATIONS.load()(store, bucket)
    return guard


def for_job(bucket: BucketView) -> Guard:
    """`load_for_job` for blocking code."""
    return blocking.call(load_for_job, bucket) if bucket.plan.is_warehouse else _NOTHING


async def load_for_job(store: Store, bucket: BucketView) -> Guard:
    """An unreadable catalog protects its whole bucket, and stops no work on other buckets."""
    try:
        return await load(store, bucket)
    except StoreError as error:
        details = {"bucket": bucket.name, "why": error.message}
        log.warning("The Iceberg catalog is unreadable; its bucket is left alone", extra=details)
        return _EVERYTHING


async def require_unused(
    store: Store, bucket: BucketView, key: str, version_id: str | None = None
) -> None:
    """Raise if removing or replacing this version could break a table. Authorize the change first.

    Older versions and delete markers can go, and a missing file can be brought back.
    """
    user = _user_of((await load(store, bucket)).locations, key)
    if user is None:
        return
    version = (await store.look(Question(None, bucket.name, key, version_id, True))).version
    if version is not None and version.is_latest and not version.is_marker:
        raise InvalidRequest(
            f"The object belongs to the Iceberg {user}. Roll it back, expire its snapshots or drop"
            " it with your engine instead."
        )


def _user_of(folders: Mapping[str, str], key: str) -> str | None:
    end = len(key) if folders else -1
    while end >= 0:
        end = key.rfind("/", 0, end)
        if user := folders.get(key[: end + 1]):
            return user
    return None
