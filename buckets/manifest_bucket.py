"""What a segment container, such as `videos_segments`, is bound by in the container `videos`.

The relation follows from the names alone (sql/segment_containers.sql), so it also holds for
containers of earlier releases, and after a rebuild or a move to another cell.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from buckets.configuration.access import PublicAccessBlock
from buckets.configuration.bucket import BucketConfiguration
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.mfa_delete import MfaDelete

# A segment container without one of these documents uses that of the manifests' bucket.
_DEFAULTS = (MfaDelete.KIND, BucketEncryption.KIND, PublicAccessBlock.KIND)


@dataclass(frozen=True, kw_only=True, slots=True)
class ManifestBucket:
    """The bucket of the manifests, as of one revision of its segment container."""

    id: UUID
    name: str
    has_own_quota: bool
    # Only the documents that `describe_manifest_bucket` selects.
    documents: Mapping[str, str]
    configuration: BucketConfiguration

    @classmethod
    def of(cls, row: Mapping[str, Any] | None) -> ManifestBucket | None:
        """From the result of `describe_manifest_bucket`."""
        if row is None:
            return None
        documents = row["documents"] or {}
        return cls(
            id=UUID(row["id"]),
            name=row["name"],
            has_own_quota=row["has_own_quota"],
            documents=documents,
            configuration=BucketConfiguration(row["name"], "", documents),
        )

    @property
    def defaults(self) -> dict[str, str]:
        return {kind: self.documents[kind] for kind in _DEFAULTS if kind in self.documents}
