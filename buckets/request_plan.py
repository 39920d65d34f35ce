"""Which optional steps the requests to a bucket need, decided once for each of its revisions."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING
from uuid import UUID

from buckets.configuration.access import BucketPolicy
from buckets.configuration.audit import BucketAudit
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.iceberg import IcebergCatalog
from buckets.configuration.lifecycle import LifecycleConfiguration
from buckets.configuration.mfa_delete import MfaDelete
from buckets.configuration.replication import ReplicationConfiguration
from buckets.storage_classes import STANDARD
from objstore_core.base.version import CONFLICT

if TYPE_CHECKING:
    from buckets.values import BucketView


@dataclass(frozen=True, slots=True)
class RequestPlan:
    """A step is skipped only if its flag is false, so a flag may be true without need."""

    # A request of the tenant's root may be denied.
    restricts_root: bool
    encrypts_by_default: bool
    # A commit's rows may be refused, marked for replication or given a default retention.
    has_commit_rules: bool
    # The storage policy of a new STANDARD object, if that class needs no further step.
    standard_policy: str | None
    has_lifecycle: bool = True
    is_warehouse: bool = False
    has_mfa_delete: bool = False
    # The buckets whose trails record these: itself, and the one whose segment container it is.
    audits_reads: tuple[UUID, ...] = ()
    audits_denials: tuple[UUID, ...] = ()
    # A merge has closed the bucket; see `buckets.conflicts`.
    has_conflict: bool = False

    @classmethod
    def of(cls, bucket: BucketView) -> RequestPlan:
        """Parses no document but the audit settings."""
        documents, standard = bucket.documents, bucket.storage_classes.get(STANDARD)
        if bucket.manifest_bucket is not None:
            documents = {**bucket.manifest_bucket.documents, **documents}
        is_local = standard is not None and not standard.is_remote
        is_warehouse = IcebergCatalog.KIND in bucket.documents
        audits = [
            (one, BucketAudit.loads(one.documents[BucketAudit.KIND], one.name))
            for one in (bucket, bucket.manifest_bucket)
            if one is not None and BucketAudit.KIND in one.documents
        ]
        return cls(
            audits_reads=tuple(one.id for one, audit in audits if audit.reads),
            audits_denials=tuple(one.id for one, audit in audits if audit.denials),
            has_conflict=CONFLICT in documents,
            is_warehouse=is_warehouse,
            has_mfa_delete=MfaDelete.KIND in documents,
            restricts_root=MfaDelete.KIND in documents
            or is_warehouse
            or bucket.suspended
            or CONFLICT in documents
            or BucketPolicy.KIND in documents,
            encrypts_by_default=BucketEncryption.KIND in documents,
            has_lifecycle=LifecycleConfiguration.KIND in documents,
            has_commit_rules=ReplicationConfiguration.KIND in documents
            or bool(bucket.role or bucket.closed_groups or bucket.object_lock),
            standard_policy=bucket.policy_for(STANDARD) if is_local else None,
        )
