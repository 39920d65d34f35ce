"""A bucket's default encryption."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument
from objstore_core.kms.names import name_of

SSE_S3 = "AES256"
SSE_KMS = "aws:kms"
ALGORITHMS = (SSE_S3, SSE_KMS)


@dataclass(frozen=True)
class BucketEncryption(Document):
    """None is what the client left out, so that it reads back what it wrote."""

    KIND = "encryption"

    algorithm: str | None = None
    key_id: str | None = None
    # Reported with each object, without any effect.
    bucket_key: bool | None = None
    block_customer_keys: bool | None = None

    def __post_init__(self) -> None:
        if self.algorithm not in ALGORITHMS and (
            self.algorithm or self.block_customer_keys is None
        ):
            raise InvalidArgument(f"The algorithm is {SSE_S3} or {SSE_KMS}.", field="algorithm")
        if self.key_id is not None and self.algorithm != SSE_KMS:
            raise InvalidArgument(f"A KMS key needs the algorithm {SSE_KMS}.", field="key_id")
        if self.key_id is not None and name_of(self.key_id) is None:
            raise InvalidArgument("A KMS key id is NAME, alias/NAME or an ARN.", field="key_id")

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(**json.loads(text))
