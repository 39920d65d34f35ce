"""What an import needs of the layers above this one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Protocol

from buckets.values import BucketView
from objstore_features.importing.findings import Finding
from objstore_features.replication.peers.remote_client import RemoteClient


class Carrier(Protocol):
    """Carries one setting of a bucket."""

    def __call__(
        self, client: RemoteClient, bucket: BucketView, actor: str, *, is_dry: bool
    ) -> Iterator[Finding]: ...


@dataclass(frozen=True, kw_only=True)
class Services:
    carry_notifications: Carrier
    # Raises a `StoreError` in a cell that may not change identities.
    require_directory: Callable[[], None]
