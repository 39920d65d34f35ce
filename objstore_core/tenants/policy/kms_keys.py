"""Comparing KMS key ids in conditions. A key is known by its name, whatever form an id has."""

from __future__ import annotations

import re

CONDITION_KEY = "s3:x-amz-server-side-encryption-aws-kms-key-id"

# Up to the first slash outside a variable: `alias/`, or an ARN with any region and account.
# MinIO's ARNs are `arn:aws:kms:NAME`.
_PREFIX = re.compile(r"(?:\$\{[^}]*\}|[^/$])*/|arn:aws:kms:(?=[\w.-]+\Z)")


def with_names(patterns: list[str]) -> list[str]:
    """A policy's values, and the key names that they stand for."""
    return [*patterns, *map(_name, patterns)]


def spellings(key_id: str) -> list[str]:
    """The usual ids of the key that a request uses."""
    name = _name(key_id)
    names = [name, "aws/s3"] if name == "default" else [name]
    aliases = [f"alias/{one}" for one in names]
    return [key_id, name, *aliases, key_id.replace(":key/", ":alias/")]


def _name(key_id: str) -> str:
    prefix = _PREFIX.match(key_id)
    name = key_id[prefix.end() :] if prefix else key_id
    return "default" if name == "aws/s3" else name
