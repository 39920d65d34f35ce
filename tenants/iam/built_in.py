"""The managed policies that every tenant has, under the ARNs that they have at AWS."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from uuid import NAMESPACE_URL, uuid5

from tenants.iam.models import ManagedPolicy
from tenants.policy.parser import VERSIONS

_S3_READ = ["s3:Get*", "s3:List*"]
_IAM_READ = ["iam:Get*", "iam:List*"]
_CREATED = datetime(1970, 1, 1, tzinfo=UTC)


def _policy(name: str, description: str, actions: list[str]) -> ManagedPolicy:
    statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    document = json.dumps({"Version": VERSIONS[0], "Statement": [statement]})
    return ManagedPolicy(
        id=uuid5(NAMESPACE_URL, name),
        name=name,
        description=description,
        versions={"v1": {"document": document, "created": _CREATED.isoformat()}},
        created=_CREATED,
    )


# By ARN. These are never saved.
BUILT_IN = {
    policy.arn: policy
    for policy in (
        _policy("AdministratorAccess", "Everything in the tenant.", ["*"]),
        _policy("AmazonS3FullAccess", "Everything in S3.", ["s3:*"]),
        _policy("AmazonS3ReadOnlyAccess", "Reading and listing in S3.", _S3_READ),
        _policy("IAMFullAccess", "Everything in IAM.", ["iam:*"]),
        _policy("IAMReadOnlyAccess", "Reading and listing in IAM.", _IAM_READ),
        _policy("ReadOnlyAccess", "Reading and listing in S3 and IAM.", _S3_READ + _IAM_READ),
    )
}
