"""The managed policies that every tenant has, under AWS's ARNs: some of AWS's, and MinIO's."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from uuid import NAMESPACE_URL, uuid5

from objstore_core.tenants.iam.models import ManagedPolicy
from objstore_core.tenants.minio.translation import translate
from objstore_core.tenants.policy.parser import ARN_PREFIX, VERSIONS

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


def _minio_policy(name: str, description: str, *action_lists: list[str]) -> ManagedPolicy:
    statements = [
        {"Effect": "Allow", "Action": actions, "Resource": [f"{ARN_PREFIX}*"]}
        for actions in action_lists
    ]
    translation = translate(json.dumps({"Version": VERSIONS[0], "Statement": statements}))
    policy = _policy(name, f"MinIO's policy: {description}", [])
    policy.versions["v1"] |= {"document": translation.document, "source": translation.source}
    return policy


_DIAGNOSTICS = """BandwidthMonitor ConsoleLog OBDInfo Profiling Prometheus ServerInfo ServerTrace
TopLocksInfo"""

# By name.
MINIO_BUILT_IN = {
    policy.name: policy
    for policy in (
        _minio_policy("readonly", "reading objects.", ["s3:GetBucketLocation", "s3:GetObject"]),
        _minio_policy("readwrite", "everything in S3 but sharing through ACLs.", ["s3:*"]),
        _minio_policy("writeonly", "uploading objects.", ["s3:PutObject"]),
        _minio_policy(
            "diagnostics", "mc admin info.", [f"admin:{name}" for name in _DIAGNOSTICS.split()]
        ),
        _minio_policy("consoleAdmin", "readwrite and all admin calls.", ["admin:*"], ["s3:*"]),
    )
}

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
        *MINIO_BUILT_IN.values(),
    )
}
