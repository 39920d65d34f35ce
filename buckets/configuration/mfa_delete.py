"""The setting under which only a request with an authenticator's code deletes a version."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Self

from buckets.configuration.document import Document
from buckets.configuration.lifecycle import LifecycleConfiguration, VersionRetention
from objstore_core.base.errors import InvalidBucketState


@dataclass(frozen=True)
class MfaDelete(Document):
    KIND = "mfa_delete"

    # Later devices do not count: whoever stole an admin's token could set one up.
    last_device: int

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(json.loads(text)["last_device"])


def refuse_deleting(*documents: Document | None) -> None:
    """Raise if one of them would delete versions by itself."""
    for one in documents:
        rules = one.rules if isinstance(one, LifecycleConfiguration) else ()
        if isinstance(one, VersionRetention) or any(
            rule.enabled and (rule.noncurrent_days or rule.noncurrent_keep_newer) for rule in rules
        ):
            raise InvalidBucketState(
                "A bucket cannot have both MFA Delete and a rule or limit that expires versions."
            )
