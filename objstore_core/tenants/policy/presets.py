"""Statements for the usual ways to use buckets, for app keys and the policy builder."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from objstore_core.base.errors import InvalidArgument
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants.policy.parser import ARN_PREFIX

MAX_BUCKETS = 50
MAX_PREFIX_BYTES = 512

_READ = (
    "GetObject", "GetObjectAttributes", "GetObjectTagging",
    "GetObjectVersion", "GetObjectVersionAttributes", "GetObjectVersionTagging",
)  # fmt: skip
_WRITE = ("PutObject", "PutObjectTagging", "AbortMultipartUpload", "ListMultipartUploadParts")
# The actions on objects, and the listings. None deletes old versions or makes an object public.
ACCESS_LEVELS: dict[str, tuple[Sequence[str], Sequence[str]]] = {
    "read": (_READ, ("ListBucket", "ListBucketVersions")),
    "write": (_WRITE, ()),
    "read-write": (
        (*_READ, *_WRITE, "DeleteObject", "DeleteObjectTagging"),
        ("ListBucket", "ListBucketVersions", "ListBucketMultipartUploads"),
    ),
}


def folder_prefix(typed: str) -> str:
    """`logs`, `/logs/` and `logs/*` all mean `logs/`, which does not cover `logs-old/`."""
    name = re.sub(r"(^|/)\*$", "", typed.strip()).strip("/")
    if not name.isprintable() or len(name.encode()) >= MAX_PREFIX_BYTES:
        message = f"A prefix is at most {MAX_PREFIX_BYTES} bytes of printable text."
        raise InvalidArgument(message, field="prefix")
    if "*" in name:
        raise InvalidArgument("A prefix is a folder's name, without wildcards.", field="prefix")
    return f"{name}/" if name else ""


def statements(
    buckets: Sequence[str], prefix: str, on_objects: Sequence[str], listings: Sequence[str]
) -> list[dict[str, Any]]:
    """Allow the actions below a literal prefix. The policy needs the version 2012-10-17."""
    if not 1 <= len(buckets) <= MAX_BUCKETS:
        raise InvalidArgument(f"Choose 1 to {MAX_BUCKETS} buckets.", field="buckets")
    for name in buckets:
        if not is_bucket_name(name):
            raise InvalidArgument(f"{name[:64]!r} is not a bucket's name.", field="buckets")
    arns = [ARN_PREFIX + name for name in buckets]
    pattern = re.sub(r"[*?$]", r"${\g<0>}", prefix) + "*"
    allowed = [allow(on_objects, [f"{arn}/{pattern}" for arn in arns])]
    if listings:
        condition = {"Condition": {"StringLike": {"s3:prefix": pattern}}} if prefix else {}
        allowed.append(allow(listings, arns) | condition)
    return allowed


def allow(actions: Sequence[str], resources: list[str]) -> dict[str, Any]:
    """One statement. The actions are given without `s3:`."""
    return {"Effect": "Allow", "Action": [f"s3:{one}" for one in actions], "Resource": resources}
