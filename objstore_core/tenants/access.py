"""Ready-made user policies: everything, or what the words of `--allow` stand for."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from objstore_core.base.errors import MalformedPolicyDocument
from objstore_core.tenants.policy.parser import VERSIONS

ALLOW_ALL: dict[str, Any] = {
    "Version": VERSIONS[0],
    "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}],
}

# What the words of `user create --allow` stand for.
GRANTS: dict[str, list[str]] = {
    "read": ["s3:Get*", "s3:List*"],
    "write": [
        "s3:PutObject",
        "s3:PutObjectAcl",
        "s3:PutObjectTagging",
        "s3:PutObjectVersionAcl",
        "s3:PutObjectVersionTagging",
        "s3:DeleteObjectTagging",
        "s3:DeleteObjectVersionTagging",
        "s3:RestoreObject",
        "s3:AbortMultipartUpload",
        "s3:ListMultipartUploadParts",
        "s3:ListBucketMultipartUploads",
    ],
    "delete": ["s3:DeleteObject", "s3:DeleteObjectVersion"],
    "admin": ["s3:*"],
}


def grant(words: Sequence[str]) -> dict[str, Any]:
    """The policy document for words of GRANTS, on everything the tenant owns."""
    unknown = [word for word in words if word not in GRANTS]
    if unknown or not words:
        raise MalformedPolicyDocument(
            f"Allow one or more of {', '.join(GRANTS)}, not {', '.join(unknown) or 'nothing'}."
        )
    actions = sorted({action for word in words for action in GRANTS[word]})
    return {
        "Version": VERSIONS[0],
        "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}],
    }
