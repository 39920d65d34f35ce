"""What crosses floors of a bucket: plain values."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING
from uuid import UUID

from buckets.access_levels import FREQUENT, INTELLIGENT_TIERING, MAPPED, Levels, levels_from
from buckets.configuration.bucket import BucketConfiguration
from buckets.manifest_bucket import ManifestBucket
from buckets.request_plan import RequestPlan
from buckets.storage_classes import (
    BUILT_IN,
    REGISTERED,
    STANDARD,
    Classes,
    ClassView,
    with_built_in,
)
from objstore_core.django_helpers import statements
from storage_nodes.cluster.groups import RESERVED_FOR_OTHERS
from storage_nodes.policy import DEFAULT_GROUP, policy

if TYPE_CHECKING:
    from buckets.models import Bucket


@dataclass(frozen=True, kw_only=True, slots=True)
class BucketView:
    """A bucket as of one revision, with its owner and the documents that configure it."""

    id: UUID
    name: str
    tenant_id: UUID
    account_id: str
    canonical_id: str
    display_name: str
    region: str
    versioning: str
    storage_policy: str
    ack: str
    object_lock: bool
    documents: dict[str, str]
    created: datetime
    revision: int
    legacy_acls: bool = False
    drive_group: str = ""  # that the tenant is pinned to
    suspended: bool = False  # its tenant
    has_quota: bool = False  # its own, its tenant's or that of its `manifest_bucket`
    has_own_quota: bool = False
    # Set if this is a Swift segment container.
    manifest_bucket: ManifestBucket | None = field(default=None, compare=False)
    rate_limit: int | None = None
    storage_classes: Classes = field(default_factory=lambda: BUILT_IN)
    access_levels: Levels = field(default_factory=dict)
    closed_groups: frozenset[str] = frozenset()  # reserved for other tenants
    configuration: BucketConfiguration = field(init=False, compare=False, repr=False)
    # In a namespace, one of the roles in `buckets.directory`. A writable home has none.
    role: str = field(init=False, compare=False)
    plan: RequestPlan = field(init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        documents, parent = self.documents, self.manifest_bucket
        if parent is not None:
            documents = parent.defaults | documents
            object.__setattr__(self, "has_quota", self.has_quota or parent.has_own_quota)
        parsed = BucketConfiguration(
            self.name, self.canonical_id, documents, self.legacy_acls, self.storage_classes
        )
        object.__setattr__(self, "configuration", parsed)
        object.__setattr__(self, "role", self.documents.get("cell_role", ""))
        object.__setattr__(self, "plan", RequestPlan.of(self))

    def storage_class(self, name: str) -> ClassView:
        """A class that has been removed behaves like STANDARD."""
        return self.storage_classes.get(name) or BUILT_IN[STANDARD]

    def policy_for(self, storage_class: str, level: str | None = None) -> str:
        """The storage policy of new local data in that class, and in that access level of it."""
        name = self.storage_class(storage_class).storage_policy or self.storage_policy
        if storage_class == INTELLIGENT_TIERING and (
            place := self.access_levels.get(level or FREQUENT)
        ):
            name = place.storage_policy or name
            name = policy(name).in_group(place.drive_group).name if place.drive_group else name
        name = self._pinned(name)
        if self.is_closed(name):
            name = self._pinned(self.storage_policy)
        return policy(name).in_group(DEFAULT_GROUP).name if self.is_closed(name) else name

    def is_closed(self, storage_policy: str) -> bool:
        """Whether the policy's drive group is reserved for another tenant."""
        return bool(self.closed_groups) and policy(storage_policy).group in self.closed_groups

    def _pinned(self, name: str) -> str:
        return policy(name).in_group(self.drive_group).name if self.drive_group else name

    @classmethod
    def of(cls, bucket: Bucket) -> BucketView:
        """The view of a row; queries the classes, and owner and documents unless fetched."""
        owner = bucket.tenant
        quotas = (bucket.quota_bytes, bucket.quota_objects, owner.quota_bytes, owner.quota_objects)
        [(classes, levels, closed_groups, parent)] = statements.rows(
            f"SELECT {REGISTERED}, {MAPPED}, {RESERVED_FOR_OTHERS.format('%s')},"
            " describe_manifest_bucket(%s, %s)",
            owner.id,
            owner.id,
            bucket.container_name,
        )
        return cls(
            id=bucket.id,
            name=bucket.name,
            tenant_id=owner.id,
            account_id=owner.account_id,
            canonical_id=owner.canonical_id,
            display_name=owner.display_name,
            region=bucket.region,
            versioning=bucket.versioning,
            storage_policy=bucket.storage_policy,
            ack=bucket.ack,
            object_lock=bucket.object_lock,
            documents={document.kind: document.body for document in bucket.documents.all()},
            created=bucket.created,
            revision=bucket.revision,
            legacy_acls=bucket.legacy_acls,
            drive_group=owner.drive_group,
            has_quota=any(quota is not None for quota in quotas),
            has_own_quota=any(quota is not None for quota in quotas[:2]),
            manifest_bucket=ManifestBucket.of(parent),
            rate_limit=bucket.rate_limit,
            suspended=owner.suspended,
            storage_classes=with_built_in(classes),
            access_levels=levels_from(levels),
            closed_groups=frozenset(closed_groups),
        )


@dataclass(frozen=True, kw_only=True, slots=True)
class BucketEntry:
    """A line of ListBuckets."""

    name: str
    region: str
    created: datetime
