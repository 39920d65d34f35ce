"""The bucket policy, the public access block and the ownership controls."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Self

from buckets.configuration.document import Document
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.policy.parser import parse_bucket_policy
from objstore_core.tenants.policy.statements import Policy

ENFORCED = "BucketOwnerEnforced"
PREFERRED = "BucketOwnerPreferred"
OBJECT_WRITER = "ObjectWriter"
OWNERSHIPS = (ENFORCED, PREFERRED, OBJECT_WRITER)


@dataclass(frozen=True)
class BucketPolicy(Document):
    """Make one with `loads`. The text is kept as it was sent, without a byte order mark."""

    KIND = "policy"

    text: str
    compiled: Policy = field(compare=False)

    def dumps(self) -> str:
        return self.text

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        text = text.removeprefix("\ufeff")
        return cls(text, parse_bucket_policy(text, bucket))

    @classmethod
    def from_row(cls, text: str, bucket: str) -> Self:
        return cls(text, parse_bucket_policy(text, bucket, is_stored=True))


@dataclass(frozen=True, kw_only=True)
class PublicAccessBlock(Document):
    KIND = "public_access"

    block_public_acls: bool = False
    ignore_public_acls: bool = False
    block_public_policy: bool = False
    restrict_public_buckets: bool = False

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(**json.loads(text))


@dataclass(frozen=True)
class OwnershipControls(Document):
    KIND = "ownership"

    ownership: str

    def __post_init__(self) -> None:
        if self.ownership not in OWNERSHIPS:
            raise InvalidArgument(
                f"Object ownership must be one of {', '.join(OWNERSHIPS)}.",
                argument_name="x-amz-object-ownership",
                argument_value=self.ownership,
            )

    def dumps(self) -> str:
        return self.ownership

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(text)
