"""Whether a bucket's policy lets one of the store's services deliver files for another bucket."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Protocol
from uuid import UUID

from buckets.configuration.access import BucketPolicy
from buckets.values import BucketView
from objstore_core.tenants.policy.parser import ARN_PREFIX, VERSIONS
from objstore_core.tenants.policy.statements import EVERYONE


class Source(Protocol):
    """The bucket that files are about. It may have been deleted since."""

    @property
    def name(self) -> str: ...
    @property
    def tenant_id(self) -> UUID: ...
    @property
    def account_id(self) -> str: ...
    @property
    def canonical_id(self) -> str: ...


def decide(
    service: str,
    source: Source,
    target: BucketView,
    object_keys: Sequence[str],
    request_keys: Mapping[str, Sequence[str]] | None = None,
) -> bool | None:
    """False if a statement denies writing one of the keys, and None if none applies."""
    anonymous: dict[str, Sequence[str]] = {
        "aws:principalisawsservice": ("true",),
        "aws:principalservicename": (service,),
        "aws:resourceaccount": (target.account_id,),
        "aws:securetransport": ("true",),
        "s3:resourceaccount": (target.account_id,),
        **(request_keys or {}),
    }
    keys = anonymous | {
        "aws:sourceaccount": (source.account_id, source.canonical_id),
        "aws:sourcearn": (ARN_PREFIX + source.name,),
    }
    resources = [f"{ARN_PREFIX}{target.name}/{key}" for key in object_keys]
    policy, decision = target.configuration.policy, None
    for one in policy.statements_for("s3:PutObject") if policy else ():
        names = [f"Service:{service}"] + ([] if one.decision.allowed else [EVERYONE])
        matching = [arn for arn in resources if one.applies(arn, lambda k: keys.get(k, ()), names)]
        if matching and not one.decision.allowed:
            return False
        # Without a condition on the source, the statement would admit every tenant.
        if matching and (
            source.tenant_id == target.tenant_id
            or not one.applies(matching[0], lambda k: anonymous.get(k, ()), names)
        ):
            decision = True
    return decision


def accepting_policy(
    service: str, source: BucketView, target: BucketView, prefix: str
) -> BucketPolicy:
    """The target's policy, with a statement that accepts the source's files below the prefix."""
    stored = target.configuration.get(BucketPolicy)
    document = json.loads(stored.text) if stored else {"Version": VERSIONS[0], "Statement": []}
    listed = document["Statement"]
    listed = listed if isinstance(listed, list) else [listed]
    statement = {
        "Effect": "Allow",
        "Principal": {"Service": service},
        "Action": "s3:PutObject",
        # `?` stands for the characters that would be wildcards or variables.
        "Resource": f"{ARN_PREFIX}{target.name}/{re.sub(r'[*$]', '?', prefix)}*",
        "Condition": {
            "ArnEquals": {"aws:SourceArn": ARN_PREFIX + source.name},
            "StringEquals": {"aws:SourceAccount": source.account_id},
        },
    }
    document["Statement"] = listed if statement in listed else [*listed, statement]
    return BucketPolicy.loads(json.dumps(document, ensure_ascii=False), target.name)
