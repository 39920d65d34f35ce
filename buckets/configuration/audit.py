"""What a bucket's audit trail records, and where it is delivered."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.access_logging import BucketLogging
from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument

MIN_BACKLOG, MAX_BACKLOG = 10, 1_000_000


@dataclass(frozen=True, kw_only=True)
class BucketAudit(Document):
    """Save it with `objstore_features.audit.service`. That app's SQL reads the stored form too."""

    KIND = "audit"

    target_bucket: str = ""
    target_prefix: str = ""
    # The target's tenant, so that records never go to a stranger who later takes the name.
    target_account: str = ""
    event_target: str = ""
    reads: bool = False
    denials: bool = False
    max_backlog: int = MAX_BACKLOG

    def __post_init__(self) -> None:
        if bool(self.target_bucket) == bool(self.event_target):
            raise InvalidArgument("Name either a target bucket or an event target.")
        if self.target_bucket:
            BucketLogging(self.target_bucket, self.target_prefix)  # validates both
        elif self.target_prefix:
            raise InvalidArgument("A prefix needs a target bucket.", field="target_prefix")
        if not MIN_BACKLOG <= self.max_backlog <= MAX_BACKLOG:
            raise InvalidArgument(
                f"The backlog holds {MIN_BACKLOG} to {MAX_BACKLOG:,} records.", field="max_backlog"
            )

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(**json.loads(text))
