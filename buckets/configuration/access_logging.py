"""Where a bucket's access log is delivered."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.document import Document, is_xml_text
from objstore_core.base.errors import InvalidArgument, InvalidTargetBucketForLogging
from objstore_core.base.names import is_bucket_name

DATE_SOURCES = ("EventTime", "DeliveryTime")
# Leaves room in a key for the partitions and the file's name.
MAX_PREFIX_BYTES = 512


@dataclass(frozen=True)
class BucketLogging(Document):
    """Save it with `objects.services.access_logs.targets.configure`, which checks the target."""

    KIND = "logging"

    target_bucket: str
    target_prefix: str = ""
    # None for keys without partitions.
    partition_by: str | None = None
    # The target's tenant, so that logs never go to a stranger who later takes the bucket's name.
    target_account: str = ""
    # False if the client left the key format out, rather than choosing the simple one.
    has_key_format: bool = True

    def __post_init__(self) -> None:
        if not is_bucket_name(self.target_bucket):
            raise InvalidTargetBucketForLogging("The target is not a valid bucket name.")
        prefix = self.target_prefix
        if not is_xml_text(prefix) or len(prefix.encode()) > MAX_PREFIX_BYTES:
            raise InvalidArgument(
                f"The prefix has at most {MAX_PREFIX_BYTES} bytes, and no control characters.",
                field="target_prefix",
            )
        if self.partition_by not in (None, *DATE_SOURCES):
            raise InvalidArgument(f"Logs are partitioned by {' or '.join(DATE_SOURCES)}.")

    def dumps(self) -> str:
        stored = asdict(self)
        # Earlier releases refuse an unknown field, but do without `partition_by`.
        if not stored.pop("has_key_format"):
            del stored["partition_by"]
        return json.dumps(stored)

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        stored = json.loads(text)
        return cls(**stored, has_key_format="partition_by" in stored)
