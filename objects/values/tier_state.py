"""A version's tiering state, as kept in `version.tiering`. Pure."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from typing import Any, NamedTuple

from buckets.access_levels import ARCHIVE_TIERS, FREQUENT
from buckets.storage_classes import STANDARD
from objstore_core.base import clock
from objstore_core.base.config import config

_REAL_DAY_S = 86_400


class Tiering(NamedTuple):
    # The class that the `transition` job is to move the version to.
    target: str | None = None
    # The id of its `RemoteCopy`.
    copy: str | None = None
    # Set until the `restore` job has fetched it.
    restore_days: int | None = None
    # Unix time from which the restored local copy may be dropped.
    restored_until: int | None = None
    # The access level of an INTELLIGENT_TIERING version, unless it is the frequent one.
    level: str | None = None
    # With this, the version keeps its class, and `target` only says where the level is.
    next_level: str | None = None
    # The remote tier that holds the copy, where that is not the version's class.
    tier: str | None = None
    # For bytes that only MinIO's volume has: `BUCKET/KEY` there, and the version's id and time.
    source: str | None = None
    source_version: str | None = None

    def without_source(self) -> Tiering:
        return self._replace(source=None, source_version=None)

    def to_json(self) -> dict[str, Any] | None:
        return {name: value for name, value in self._asdict().items() if value} or None

    @property
    def is_local(self) -> bool:
        """Whether the drives hold the data for certain. A locked version may keep it as well."""
        return self.source is None and (self.copy is None or self.restored_until is not None)

    @property
    def is_restoring(self) -> bool:
        if self.level in ARCHIVE_TIERS and self.next_level == FREQUENT:
            return True
        return self.restore_days is not None or self.target == STANDARD

    @property
    def archive_status(self) -> str | None:
        """The value of `x-amz-archive-status`."""
        return ARCHIVE_TIERS.get(self.level or FREQUENT)

    @property
    def restore_header(self) -> str | None:
        """The value of `x-amz-restore`."""
        if self.is_restoring:
            return 'ongoing-request="true"'
        if self.restored_until is None:
            return None
        expiry = format_datetime(datetime.fromtimestamp(self.restored_until, UTC), usegmt=True)
        return f'ongoing-request="false", expiry-date="{expiry}"'

    def restored_for(self, days: int) -> Tiering:
        """As in S3, expiry is rounded up to midnight UTC; a shortened day is not rounded."""
        day_s = config().lifecycle.day_s
        until = int((clock.now() + timedelta(seconds=days * day_s)).timestamp())
        until += -until % _REAL_DAY_S if day_s == _REAL_DAY_S else 1
        return self._replace(restore_days=None, restored_until=until)


UNTIERED = Tiering()


class Placement(NamedTuple):
    """The columns of a version that a move changes."""

    storage_class: str
    storage_policy: str
    tiering: Tiering = UNTIERED

    def to_json(self) -> dict[str, Any]:
        return self._asdict() | {"tiering": self.tiering.to_json()}
